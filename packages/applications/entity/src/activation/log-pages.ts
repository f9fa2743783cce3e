/** Reads an entity's event log for a stream, one page for each request of the reader. */

import { type Cursor, formatCursor, parseCursor } from '../data/cursor.ts';
import type { Head, LogEntry } from '../data/event-log.ts';
import type { LogPage, LogQuery } from '../definition/feeds.ts';
import { entityError, nameOf } from '../errors.ts';
import type { Activation } from './activation.ts';

/** @param changed Resolves after the next save, with false if the stream has been closed. */
export async function* logPages(
  activation: Activation,
  { after, back, live }: LogQuery,
  changed: () => Promise<boolean>,
): AsyncGenerator<LogPage> {
  const log = activation.contents.openEventLog();
  let cursor = after === undefined ? undefined : parseCursor(after);
  for (;;) {
    const head = log.saved;
    const from = cursor === undefined ? Math.max(head.first, head.position + 1 - back) : cursor.position + 1;
    const entries = await log.read(from, head);
    // Without a cursor, it is no error that a save has deleted the events during the read.
    const isOvertaken =
      entries === undefined || (cursor === undefined && entries.length === 0 && from <= head.position);
    if (!isOvertaken) {
      const start = cursorBefore(entries, head);
      if (cursor !== undefined && (cursor.position !== start.position || cursor.tag !== start.tag))
        throw expired(activation, cursor);
      if (cursor === undefined || entries.length > 0) yield pageOf(activation, start, entries);
      cursor = entries.at(-1) ?? start;
      if (cursor.position < head.position) continue;
      if (!live) return;
    }
    if (log.saved === head && !(await changed())) return;
  }
}

const cursorBefore = ([first]: readonly LogEntry[], head: Head): Cursor =>
  first === undefined ? head : { position: first.position - 1, tag: first.previousTag };

const pageOf = (activation: Activation, start: Cursor, entries: readonly LogEntry[]): LogPage => ({
  start: formatCursor(start),
  events: entries.map((entry) => ({ cursor: formatCursor(entry), event: activation.decode(entry.value) })),
});

function expired({ type, key }: Activation, cursor: Cursor): Error {
  const message = `Cannot continue the event log of ${nameOf(type.name, key)} after the cursor ${formatCursor(cursor)}. The next event is no longer kept, or the log was erased or restored. Read the state again, and start without this cursor.`;
  return entityError('TROUPE_ENTITY_CURSOR_EXPIRED', message, { type: type.name, key });
}
