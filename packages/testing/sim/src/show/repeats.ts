/**
 * Shortens the trace of a system that makes no progress. Such a trace repeats the same heartbeats, retries and polls,
 * so only the first few events of each kind are kept.
 */
import type { TracedEvent } from '../trace.ts';

/** The number of events kept per kind and node. The second shows that the event repeats, and what changes each time. */
const KEPT = 2;

/** Returns the indexes of the events to keep. */
export function withoutRepeats(events: readonly TracedEvent[]): number[] {
  const seen = new Map<string, number>();
  const places: number[] = [];
  for (const [place, event] of events.entries()) {
    const sort = sortOf(event);
    const count = (seen.get(sort) ?? 0) + 1;
    seen.set(sort, count);
    if (count <= KEPT || isRare(event)) places.push(place);
  }
  return places;
}

/** Faults, crashes, restarts and lost messages are always kept. */
function isRare({ kind, life, sent }: TracedEvent): boolean {
  return kind === 'fault' || life !== undefined || sent.some(({ fate }) => fate === 'lost');
}

/**
 * Returns a key that ignores numbers and payloads, so that it matches the same timer or message kind with the same
 * sends.
 */
function sortOf({ node, kind, from, text, sent, told }: TracedEvent): string {
  const sends = sent.map((send) => `${send.to} ${nameIn(send.text)}`);
  return [node, kind, from, nameIn(text), told.length, ...sends].join('|');
}

function nameIn(text: string): string {
  return (text.split(/[:{]/, 1)[0] as string).replaceAll(/\d+/g, '#');
}
