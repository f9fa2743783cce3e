/** Reads and checks the logs that sources and sinks wrote. */

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export interface Books {
  /** The number of messages that sources logged before sending. */
  readonly sent: number;
  /** The number of distinct messages handled. */
  readonly handled: number;
  /** How many of those were asks. */
  readonly asksHandled: number;
  /** The number of repeated deliveries. */
  readonly again: number;
  /** Ordering violations, and duplicates where none are allowed. */
  readonly wrong: readonly string[];
}

/** `mayRepeat` returns whether a sink may handle a message again after a restart. */
export function readBooks(folder: string, mayRepeat: (sink: string) => boolean): Books {
  let sent = 0;
  let handled = 0;
  let asksHandled = 0;
  let again = 0;
  const wrong: string[] = [];
  /** The last message handled, by sink and sender, across all incarnations of the sink. */
  const last = new Map<string, number>();
  for (const name of readdirSync(folder).sort()) {
    const [kind, , id] = name.split(' ') as [string, string, string];
    const lines = readFileSync(join(folder, name), 'utf8').split('\n').slice(0, -1);
    if (kind === 'sent') {
      sent += lines.length;
      continue;
    }
    const sink = id.slice(0, id.indexOf('@'));
    /** The same, within this incarnation of the sink. */
    const lastHere = new Map<string, number>();
    for (const line of lines) {
      const [from, text] = line.split(' ') as [string, string];
      const n = Number(text);
      const key = `${sink} ${from}`;
      const before = lastHere.get(from) ?? 0;
      const ever = last.get(key) ?? 0;
      if (n <= before) wrong.push(`${id} handled ${from} ${n} after ${before}`);
      lastHere.set(from, n);
      if (n > ever) {
        handled++;
        if (from.startsWith('ask')) asksHandled++;
        last.set(key, n);
      } else {
        again++;
        if (!mayRepeat(sink))
          wrong.push(`${id} handled ${from} ${n}, of which an earlier incarnation had handled ${ever}`);
      }
    }
  }
  return { sent, handled, asksHandled, again, wrong };
}
