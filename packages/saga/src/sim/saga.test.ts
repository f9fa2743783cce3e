import { firstViolation } from '@troupe/sim/testing';
import { injectBug, loadSimulation } from '@troupe/simulations';
import { describe, expect, it } from 'vitest';

const loaded = await loadSimulation('saga');

/** The first seed that finds each bug. If the simulation changes, the search continues from there. */
const SEEDS: Readonly<Record<string, number>> = {
  'transaction-7': 4,
  'transaction-8': 0,
  'transaction-8-barrier': 0,
  'transaction-9': 5,
  'transaction-10': 11,
  'transaction-10-order': 1,
  'transaction-12': 3,
  'saga-1': 13,
  'saga-2': 1_564,
  'saga-3': 2,
  'saga-4': 0,
};

describe('sagas, simulated', () => {
  it('finds no violation in 30 seeds', async () => {
    expect(await firstViolation(loaded.simulation, 30)).toBeUndefined();
  });

  it.each(loaded.bugs)('finds $id within 2,000 seeds: $what', { timeout: 60_000 }, async ({ id }) => {
    expect(await firstViolation(injectBug(loaded, id), 2_000, SEEDS[id])).toBeDefined();
  });
});
