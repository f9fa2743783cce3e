import { explore } from '@troupe/sim';
import { injectBug, loadSimulation } from '@troupe/simulations';
import { describe, expect, it } from 'vitest';
import simulation from './commit.ts';

describe('two-phase commit, explored with three nodes and a crash', () => {
  it('agrees in every state under symmetry reduction', () => {
    expect(explore(simulation, { symmetry: true })).toMatchObject({ verdict: 'holds', states: 631_663, depth: 26 });
  });

  it('agrees in every state under partial-order reduction', () => {
    const report = explore(simulation, { reduction: true });
    expect(report).toMatchObject({ verdict: 'holds', states: 529_713, depth: 23, neverHeld: [] });
    expect(Object.keys(report.undecided)).toEqual(['nobody is in doubt']);
  });

  it('finds commit-3 in 16 steps', async () => {
    const { violation } = explore(injectBug(await loadSimulation('commit'), 'commit-3'));
    expect([violation?.property, violation?.trace.steps.length]).toEqual(['agreement', 16]);
  });
});
