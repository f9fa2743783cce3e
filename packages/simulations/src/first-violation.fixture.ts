import { coreRunnable, RandomChooser } from '@troupe/sim';
import type { AnySimulation } from './registry.ts';

/**
 * Returns the first failing seed and the property it violates. Runs on this thread, without shrinking. Starts at seed
 * `first` and wraps around, so passing a known failing seed skips the search.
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
