import { firstViolation } from '@troupe/sim/testing';
import { injectBug, loadSimulation } from '@troupe/simulations';
import { describe, expect, it } from 'vitest';

const loaded = await loadSimulation('saga');

/** The first seed that finds each bug. If the simulation changes, the search continues from there. */
const SEEDS: Readonly<Record<string, number>> = {
  'transaction-7': 3,
  'transaction-8': 1,
  'transaction-8-barrier': 0,
  'transaction-9': 15,
  'transaction-10': 4,
  'transaction-10-order': 0,
  'transaction-12': 1,
  'saga-1': 176,
  'saga-2': 184,
  'saga-3': 5,
  'saga-4': 0,
  'saga-5': 3,
  'saga-6': 286,
  'saga-7': 28,
  'saga-8': 0,
};

describe('sagas, simulated', () => {
  it('finds no violation in 30 seeds', async () => {
    expect(await firstViolation(loaded.simulation, 30)).toBeUndefined();
  });

  it.each(loaded.bugs)('finds $id within 2,000 seeds: $what', { timeout: 60_000, tags: 'full' }, async ({ id }) => {
    expect(await firstViolation(injectBug(loaded, id), 2_000, SEEDS[id])).toBeDefined();
  });
});
