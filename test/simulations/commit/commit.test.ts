import { type ExplorationReport, explore } from '@troupe/sim';
import { firstViolation } from '@troupe/sim/testing';
import { injectBug, type LoadedSimulation, loadSimulation } from '@troupe/simulations';
import { describe, expect, it } from 'vitest';
import { bugs } from './commit.bug.ts';

const loaded: LoadedSimulation = await loadSimulation('commit');

/** Reduces the exploration to one participant, which is enough to find most bugs. */
const small = (given: LoadedSimulation['simulation']): LoadedSimulation['simulation'] => {
  const { exploration } = given;
  if (exploration === undefined) throw new Error('Expected an exploration.');
  return { ...given, exploration: { ...exploration, nodes: 2 } };
};

const explored = ({ verdict, states, depth }: ExplorationReport) => ({ verdict, states, depth });

describe('two-phase commit, explored', () => {
  it('agrees and leaves no participant in doubt in every state of two nodes with a crash', () => {
    const report = explore(small(loaded.simulation));
    expect(report.undecided).toEqual({});
    expect(report.neverHeld).toEqual([]);
    expect(explored(report)).toEqual({ verdict: 'holds', states: 1_706, depth: 14 });
  });

  it('agrees if one write fails, whether or not its record became durable', () => {
    const { exploration, ...rest } = small(loaded.simulation);
    const report = explore({ ...rest, exploration: { ...exploration, nodes: 2, persistFailures: 1 } });
    expect(explored(report)).toEqual({ verdict: 'holds', states: 5_430, depth: 16 });
  });

  // The violated property and the length of the shortest trace for each bug.
  const expected = {
    'commit-1': { property: 'nobody is in doubt', steps: 8 },
    'commit-2': { property: 'validity', steps: 7 },
    'commit-4': { property: 'agreement', steps: 8 },
    'commit-5': { property: 'agreement', steps: 10 },
  } as const;

  for (const [id, found] of Object.entries(expected)) {
    it(`finds ${id}: ${bugs.find((bug) => bug.id === id)?.what}`, { tags: 'full' }, () => {
      const wrong = injectBug(loaded, id);
      const { verdict, violation } = explore(small(wrong));
      expect(verdict).toBe('violated');
      expect({ property: violation?.property, steps: violation?.trace.steps.length }).toEqual(found);
    });
  }
});

describe('two-phase commit, simulated', () => {
  it.each(bugs.map(({ id }) => id))('finds %s within 2,000 seeds', { tags: 'full' }, async (id) => {
    expect(await firstViolation(injectBug(loaded, id), 2_000)).toBeDefined();
  });
});
