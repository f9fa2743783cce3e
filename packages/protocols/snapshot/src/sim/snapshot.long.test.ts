import { coreRunnable, explore, RandomChooser } from '@troupe/sim';
import { injectBug, loadSimulation } from '@troupe/simulations';
import { describe, expect, it } from 'vitest';
import token from './token.fixture.ts';
import unordered from './unordered.fixture.ts';

const loaded = await loadSimulation('snapshot');

describe('global snapshots, simulated', () => {
  it.each([
    ['messages are reordered', unordered],
    ['there is only one token', token],
  ])('are consistent when %s', async (_, simulation) => {
    const runnable = coreRunnable(simulation);
    const reached = new Set<string>();
    for (let seed = 0; seed < 1_000; seed++) {
      const outcome = await runnable.run(new RandomChooser(seed));
      expect(outcome.violation).toBeUndefined();
      for (const name of outcome.reached) reached.add(name);
    }
    expect([...reached].sort()).toEqual(Object.keys(simulation.sometimes ?? {}).sort());
  });
});

describe('global snapshots, explored', () => {
  it('are consistent in every state of two nodes that each make a payment and take a snapshot', () => {
    const { verdict, states, neverHeld } = explore(loaded.simulation);
    expect({ verdict, states, neverHeld }).toEqual({ verdict: 'holds', states: 215_708, neverHeld: [] });
  });

  it.each(['snapshot-5', 'snapshot-11'])('finds %s', (id) => {
    expect(explore(injectBug(loaded, id)).verdict).toBe('violated');
  });
});
