/**
 * The clock from which the primary takes a batch's time, and against which backups validate it.
 *
 * Hosts' clocks have unrelated origins, so replicas exchange their log clocks in status messages. The agreed time is the
 * (f+1)th highest reading, which is never ahead of every correct replica. A faulty primary cannot move it.
 *
 * @paper Castro & Liskov §4.6
 */
import type { NodeId } from '@troupe/protocol';
import type { GroupSettings } from './options.ts';

/** @internal All fields are offsets from the host's clock, in ticks. */
export interface LogClock {
  own: number;
  agreed: number;
  readonly peers: Map<NodeId, number>;
}

export function createLogClock(): LogClock {
  return { own: 0, agreed: 0, peers: new Map() };
}

export function startLogClock(clock: LogClock, now: number, time: number): void {
  clock.own = time - now;
  clock.agreed = clock.own;
}

export function observeClock(
  clock: LogClock,
  { faults }: GroupSettings,
  peer: NodeId,
  now: number,
  time: number,
): void {
  // Two hosts' ticks may be out of phase. Without the 1, rounding would push the clocks forward at every exchange.
  clock.peers.set(peer, time - now - 1);
  clock.agreed = [clock.own, ...clock.peers.values()].sort((a, b) => b - a)[faults] ?? clock.own;
  clock.own = Math.max(clock.own, clock.agreed);
}

export function isSynchronized(clock: LogClock, { quorum }: GroupSettings): boolean {
  return clock.peers.size + 1 >= quorum;
}

export function logTime(clock: LogClock, now: number): number {
  return Math.max(0, now + clock.agreed);
}
