/** Takes back the messages of a process that has exited, before its leases end. */

import { type Entry, KEYS, type Lease, type State } from '../data/format.ts';
import { MOVES_MAX } from './dispatch.ts';
import type { Lane } from './lane.ts';

const processOf = ({ thread }: Lease): string => thread.slice(0, thread.lastIndexOf('/'));

/** Returns the processes whose consumers have messages. */
export const holdersOf = ({ lanes }: State): string[] => [
  ...new Set(lanes.values().flatMap(({ leases }) => leases.values().map(processOf))),
];

/**
 * Recovers some messages of a process, and returns whether there were any. A message with an ordering key waits for the
 * end of its lease, because a process that is only cut off may run its handler until then.
 */
export async function recoverFrom(lane: Lane, process: string): Promise<boolean> {
  const { leases } = lane.state;
  for (const [consumer, lease] of leases) {
    if (processOf(lease) !== process) continue;
    const entries = await Promise.all(
      lease.positions.map((each) => lane.items.get<Entry>(KEYS.ready(lane.name, each))),
    );
    const unordered = lease.positions.filter((_, index) => entries[index]?.key === undefined).slice(0, MOVES_MAX.value);
    if (unordered.length === 0) continue;
    lease.positions = lease.positions.filter((position) => !unordered.includes(position));
    if (lease.positions.length === 0) leases.delete(consumer);
    await Promise.all(unordered.map((position) => lane.recover(position)));
    return true;
  }
  return false;
}
