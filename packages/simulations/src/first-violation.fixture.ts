import { coreRunnable, RandomChooser } from '@troupe/sim';
import type { AnySimulation } from './registry.ts';

/**
 * The first seed that breaks a property, and which one: in this thread, and not made small. All are tried, round from
 * `first` on: a seed that is known to find it spares those before it.
 */
export async function firstViolation(simulation: AnySimulation, seedsMax: number, first = 0) {
  const runnable = coreRunnable(simulation);
  for (let tried = 0; tried < seedsMax; tried++) {
    const seed = (first + tried) % seedsMax;
    const { violation } = await runnable.run(new RandomChooser(seed));
    if (violation !== undefined) return { seed, property: violation.property };
  }
  return undefined;
}
