/** Helpers for the tests of simulations. */
import type { CoreShape } from '@troupe/protocol';
import { coreRunnable, RandomChooser, type Simulation, type SomeFaults } from './index.ts';

/**
 * Returns the first failing seed and the property it violates. Runs on this thread, without shrinking. Starts at seed
 * `first` and wraps around, so passing a known failing seed skips the search.
 */
export async function firstViolation<S extends CoreShape, O>(
  simulation: Simulation<S, O>,
  seedsMax: number,
  first = 0,
): Promise<{ seed: number; property: string } | undefined> {
  const runnable = coreRunnable(simulation);
  for (let tried = 0; tried < seedsMax; tried++) {
    const seed = (first + tried) % seedsMax;
    const { violation } = await runnable.run(new RandomChooser(seed));
    if (violation !== undefined) return { seed, property: violation.property };
  }
  return undefined;
}

/** Returns the simulation without outages, for recorded seeds that should not change whenever outages are tuned. */
export function withoutOutages<T extends { readonly faults?: SomeFaults }>(simulation: T): T {
  const { faults } = simulation;
  return { ...simulation, faults: { ...faults, links: { ...faults?.links, outageMax: undefined } } };
}
