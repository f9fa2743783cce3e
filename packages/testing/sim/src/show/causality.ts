/**
 * Computes a vector clock for each event in a trace, from each node's event order and the messages between nodes.
 * Information that flows outside messages, such as through a client, is not tracked.
 *
 * @paper Lamport: Time, clocks, and the ordering of events (1978); Fidge (1988); Mattern (1989)
 */
import type { TracedEvent } from '../trace.ts';

/** For each lane, the number of events in this event's causal past, including the event itself. */
export type VectorClock = readonly number[];

/** Returns one clock per event, or `undefined` for an event that is not on a node. */
export function vectorClocks(
  events: readonly TracedEvent[],
  laneOf: ReadonlyMap<string, number>,
): (VectorClock | undefined)[] {
  const latest: number[][] = Array.from({ length: laneOf.size }, () => new Array<number>(laneOf.size).fill(0));
  const ofMessage = new Map<number, number[]>();
  return events.map((event) => {
    const lane = event.node === undefined ? undefined : laneOf.get(event.node);
    if (lane === undefined) return undefined;
    const clock = [...(latest[lane] as number[])];
    const cause = event.received === undefined ? undefined : ofMessage.get(event.received);
    // A message that arrived while the node was down creates no causal link.
    if (cause !== undefined && event.missed !== true)
      for (const [other, count] of cause.entries()) if (count > (clock[other] as number)) clock[other] = count;
    clock[lane] = (clock[lane] as number) + 1;
    latest[lane] = clock;
    for (const { id } of event.sent) ofMessage.set(id, clock);
    return clock;
  });
}
