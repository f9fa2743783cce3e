import type { Kernel } from '../kernel/kernel.ts';
import { BLOCKING_ALLOWANCE, Stat } from '../kernel/stats.ts';

/**
 * Runs a step of a restore that the hang watchdog must not interrupt. Its duration depends only on the size of the
 * snapshot, and one value can be too large to decode within any fixed time.
 */
export function unwatched<T>(kernel: Kernel, step: () => T): T {
  const { stats } = kernel;
  const allowance = stats[BLOCKING_ALLOWANCE] as number;
  stats[BLOCKING_ALLOWANCE] = Number.POSITIVE_INFINITY;
  try {
    return step();
  } finally {
    heartbeat(kernel);
    stats[BLOCKING_ALLOWANCE] = allowance;
  }
}

/** Restarts the watchdog's timeout. The main node and simulated nodes have no watchdog. */
export function heartbeat({ index, host, stats }: Kernel): void {
  if (index !== 0 && host.turns.whenDrained !== undefined) (stats[Stat.Heartbeat] as number)++;
}
