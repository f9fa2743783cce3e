/** Lets simulated code take CPU time, so that time slices, leases and hang detection see a busy thread. */
import { currentProcess } from '@troupe/actors/host';
import type { Incarnation } from '../processes/incarnation.ts';

/**
 * Stands for a computation of `ticks` ticks in a simulated process. The clock of the running thread moves on immediately,
 * and its next event waits until the computation would have ended.
 */
export function useCpu(ticks: number): void {
  if (ticks === 0) return;
  const { host, main, nodes, systems } = currentProcess() as Incarnation;
  const until = host.localTime + ticks;
  const duration = until - host.world.now;
  for (const each of [main, ...nodes].filter(({ thread }) => thread === host.thread)) {
    each.computesUntil = until;
    each.cluster.pause(each, duration);
  }
  for (const supervision of systems.values())
    if (supervision.hosts.includes(host)) supervision.pause(host.index, duration);
}
