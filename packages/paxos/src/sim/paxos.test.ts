import { firstViolation } from '@troupe/sim/testing';
import { injectBug, loadSimulation } from '@troupe/simulations';
import { describe, expect, it } from 'vitest';

const loaded = await loadSimulation('paxos');

/** The first seed that finds each bug, and the property that it violates. */
const FOUND: Readonly<Record<string, readonly [seed: number, property: string]>> = {
  'paxos-1': [1034, 'agreement'],
  'paxos-2': [185, 'agreement'],
  'paxos-3': [382, 'agreement'],
  'paxos-4': [11, 'agreement'],
  'paxos-5': [321, 'all clients finish and all nodes catch up'],
  'paxos-6': [27, 'agreement'],
  'paxos-7': [65, 'agreement'],
  'paxos-8': [38, 'the history of clients is linearizable'],
};

describe('Paxos, simulated', () => {
  it.each(['paxos', 'paxos-single'])('%s violates no property', async (name) => {
    expect(await firstViolation((await loadSimulation(name)).simulation, 30)).toBeUndefined();
  });

  it.each(loaded.bugs)('finds $id within 2,000 seeds: $what', async ({ id }) => {
    const [seed, property] = FOUND[id] ?? [];
    expect(await firstViolation(injectBug(loaded, id), 2_000, seed)).toMatchObject({ property });
  });
});
