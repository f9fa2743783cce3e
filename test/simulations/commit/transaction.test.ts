import { firstViolation } from '@troupe/sim/testing';
import { injectBug, loadSimulation } from '@troupe/simulations';
import { describe, expect, it } from 'vitest';

const RESOLVED = 'every transaction is resolved and forgotten';

/** The first seed that finds each bug, and the property that it violates. */
const FOUND: Readonly<Record<string, readonly [seed: number, property: string]>> = {
  'transaction-1': [0, RESOLVED],
  'transaction-2': [28, 'atomicity'],
  'transaction-3': [6, 'atomicity'],
  'transaction-4': [10, 'atomicity'],
  'transaction-5': [3, RESOLVED],
  'transaction-6': [110, RESOLVED],
  'transaction-11': [210, 'agreement'],
  'transaction-11-blocking': [0, 'no running participant is in doubt'],
  'transaction-12-zombie': [56, 'atomicity'],
  'transaction-one-group': [3, 'the history is strictly serializable'],
  'transaction-early-vote': [188, RESOLVED],
  'transaction-write-skew': [1, 'the history is strictly serializable'],
};

describe.each(await Promise.all(['transaction', 'transaction-three-phase', 'three-phase-commit'].map(loadSimulation)))(
  'the simulation $simulation.name',
  (loaded) => {
    it('violates no property', async () => {
      expect(await firstViolation(loaded.simulation, 30)).toBeUndefined();
    });

    for (const { id, what } of loaded.bugs)
      it(`finds ${id} within 2,000 seeds: ${what}`, { tags: 'full' }, async () => {
        const [seed, property] = FOUND[id] ?? [];
        expect(await firstViolation(injectBug(loaded, id), 2_000, seed)).toMatchObject({ property });
      });
  },
);
