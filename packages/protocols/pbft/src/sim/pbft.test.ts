import { coreRunnable, RandomChooser } from '@troupe/sim';
import { withoutOutages } from '@troupe/sim/testing';
import type { AnySimulation } from '@troupe/simulations';
import { injectBug, loadSimulation } from '@troupe/simulations';
import { describe, expect, it } from 'vitest';

const loaded = await loadSimulation('pbft');
const DISAGREEMENT = 'correct replicas execute the same operation at each index';
const TWO_COMMITS = 'correct replicas commit one batch per view and sequence number';
const ENDLESS_VIEW_CHANGES = 'view changes stop after the faults end';
const FALSE_ACCUSATION = 'only Byzantine replicas are accused';
const NO_PROGRESS = 'every call completes, and the correct replicas converge';

/** A seed that finds each bug with the real thresholds and without outages, and the property that it violates. */
const FOUND: readonly [bug: string, seed: number, property: string][] = [
  ['pbft-1', 57, DISAGREEMENT],
  ['pbft-2', 51, DISAGREEMENT],
  ['pbft-3', 8, FALSE_ACCUSATION],
  ['pbft-4', 5, ENDLESS_VIEW_CHANGES],
  ['pbft-5', 0, 'the log stays between the watermarks'],
  ['pbft-6', 13, TWO_COMMITS],
  ['pbft-7', 14, 'every operation executes at most once'],
  ['pbft-10', 8, ENDLESS_VIEW_CHANGES],
  ['pbft-11', 5, NO_PROGRESS],
  ['pbft-12', 0, NO_PROGRESS],
  ['pbft-13', 29, TWO_COMMITS],
  ['pbft-14', 27, DISAGREEMENT],
  ['pbft-15', 35, NO_PROGRESS],
  ['pbft-16', 28, ENDLESS_VIEW_CHANGES],
  ['pbft-17', 27, NO_PROGRESS],
  ['pbft-18', 1, DISAGREEMENT],
  ['pbft-19', 27, 'a lagging replica catches up while writes continue'],
  ['pbft-20', 33, FALSE_ACCUSATION],
  ['pbft-too-many-faults', 3, TWO_COMMITS],
];

async function violatedProperty(simulation: AnySimulation, seed: number): Promise<string | undefined> {
  return (await coreRunnable({ ...withoutOutages(simulation), variesThresholds: false }).run(new RandomChooser(seed)))
    .violation?.property;
}

describe('the PBFT simulation', () => {
  it('has a recorded seed for every injected bug', () => {
    expect(FOUND.map(([id]) => id)).toEqual(loaded.bugs.map(({ id }) => id));
  });

  it.each(FOUND)(
    'finds %s with seed %i, which passes without the bug',
    { timeout: 60_000, tags: 'full' },
    async (id, seed, property) => {
      expect(await violatedProperty(injectBug(loaded, id), seed)).toBe(property);
      expect(await violatedProperty(loaded.simulation, seed)).toBeUndefined();
    },
  );
});
