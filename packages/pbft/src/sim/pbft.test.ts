import { coreRunnable, RandomChooser } from '@troupe/sim';
import type { AnySimulation } from '@troupe/simulations';
import { injectBug, loadSimulation } from '@troupe/simulations';
import { describe, expect, it } from 'vitest';

const loaded = await loadSimulation('pbft');
const DISAGREEMENT = 'correct replicas execute the same operation at each index';
const TWO_COMMITS = 'correct replicas commit one batch per view and sequence number';
const ENDLESS_VIEW_CHANGES = 'view changes stop after the faults end';
const NO_PROGRESS = 'every call completes, and the correct replicas converge';

/** A seed that finds each bug, and the property that it violates. */
const FOUND: readonly [bug: string, seed: number, property: string][] = [
  ['pbft-1', 216, DISAGREEMENT],
  ['pbft-2', 11, DISAGREEMENT],
  ['pbft-3', 157, 'only Byzantine replicas are accused'],
  ['pbft-4', 48, NO_PROGRESS],
  ['pbft-5', 0, 'the log stays between the watermarks'],
  ['pbft-6', 13, TWO_COMMITS],
  ['pbft-7', 16, 'every operation executes at most once'],
  ['pbft-10', 8, ENDLESS_VIEW_CHANGES],
  ['pbft-11', 24, NO_PROGRESS],
  ['pbft-12', 0, NO_PROGRESS],
  ['pbft-13', 29, TWO_COMMITS],
  ['pbft-14', 110, DISAGREEMENT],
  ['pbft-15', 0, DISAGREEMENT],
  ['pbft-16', 2, ENDLESS_VIEW_CHANGES],
  ['pbft-17', 29, NO_PROGRESS],
  ['pbft-too-many-faults', 0, DISAGREEMENT],
];

async function violatedProperty(simulation: AnySimulation, seed: number): Promise<string | undefined> {
  return (await coreRunnable(simulation).run(new RandomChooser(seed))).violation?.property;
}

describe('the PBFT simulation', () => {
  it('completes the reads of two instances that evict each other (seed 2868)', { timeout: 60_000 }, async () => {
    expect(await violatedProperty(loaded.simulation, 2868)).toBeUndefined();
  });

  it('has a recorded seed for every injected bug', () => {
    expect(FOUND.map(([id]) => id)).toEqual(loaded.bugs.map(({ id }) => id));
  });

  it.each(FOUND)(
    'finds %s with seed %i, which passes without the bug',
    { timeout: 60_000 },
    async (id, seed, property) => {
      expect(await violatedProperty(injectBug(loaded, id), seed)).toBe(property);
      expect(await violatedProperty(loaded.simulation, seed)).toBeUndefined();
    },
  );
});
