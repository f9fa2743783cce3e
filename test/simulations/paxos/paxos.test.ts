import { coreRunnable, RandomChooser } from '@troupe/sim';
import { firstViolation } from '@troupe/sim/testing';
import { injectBug, loadSimulation } from '@troupe/simulations';
import { repetitions } from '@troupe/test/repetitions';
import { describe, expect, it } from 'vitest';

const loaded = await loadSimulation('paxos');

/** The first seed that finds each bug, and the property that it violates. */
const FOUND: Readonly<Record<string, readonly [seed: number, property: string]>> = {
  'paxos-1': [905, 'agreement'],
  'paxos-2': [94, 'agreement'],
  'paxos-3': [161, 'agreement'],
  'paxos-4': [14, 'agreement'],
  'paxos-5': [65, 'all clients finish and all nodes catch up'],
  'paxos-6': [2, 'agreement'],
  'paxos-7': [12, 'agreement'],
  'paxos-8': [38, 'the history of clients is linearizable'],
  'paxos-9': [10, 'agreement'],
  'paxos-10': [179, 'a lagging member catches up while writes continue'],
};

describe('Paxos, simulated', () => {
  it.each(['paxos', 'paxos-single'])('%s violates no property', async (name) => {
    expect(await firstViolation((await loadSimulation(name)).simulation, repetitions(30))).toBeUndefined();
  });

  it('elects a leader although its promises take longer than the election timeout (seed 8275)', async () => {
    expect((await coreRunnable(loaded.simulation).run(new RandomChooser(8_275))).violation).toBeUndefined();
  });

  it.each(loaded.bugs)('finds $id within 2,000 seeds: $what', { tags: 'full' }, async ({ id }) => {
    const [seed, property] = FOUND[id] ?? [];
    expect(await firstViolation(injectBug(loaded, id), 2_000, seed)).toMatchObject({ property });
  });
});
