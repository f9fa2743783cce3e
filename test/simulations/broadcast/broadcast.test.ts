import type { NodeId } from '@troupe/protocol';
import { explore } from '@troupe/sim';
import { firstViolation } from '@troupe/sim/testing';
import { describe, expect, it } from 'vitest';
import { injectBug, loadSimulation } from '../../../packages/tools/simulations/src/load.ts';
import { bugs } from './broadcast.bug.ts';
import simulation from './broadcast.ts';

const loaded = await loadSimulation('broadcast');

describe('total-order broadcast', () => {
  it.each(bugs.map(({ id, what }) => [id, what] as const))(
    'finds %s within 100 seeds: %s',
    { tags: 'full' },
    async (id) => {
      expect(await firstViolation(injectBug(loaded, id), 100)).toBeDefined();
    },
  );

  // Explores one broadcast. Both together take 462,898 states (`npx troupe explore broadcast`).
  it('reaches all nodes in every interleaving of one broadcast', () => {
    const { exploration } = simulation;
    const one = {
      ...exploration,
      nodes: 2,
      requests: (nodes: readonly NodeId[]) => exploration?.requests?.(nodes).slice(1) ?? [],
    };
    const { verdict, states, neverHeld } = explore({ ...simulation, exploration: one });
    expect({ verdict, states, neverHeld }).toEqual({ verdict: 'holds', states: 2_200, neverHeld: [] });
  });
});
