import { type ExplorationReport, explore } from '@troupe/sim';
import { firstViolation } from '@troupe/sim/testing';
import type { AnySimulation } from '@troupe/simulations';
import { injectBug, type LoadedSimulation, loadSimulation } from '@troupe/simulations';
import { describe, expect, it } from 'vitest';
import { ofTwo } from './exploration.ts';
import { mostlyIdle } from './mostly-idle.fixture.ts';
import { driftingClocks, figure8, votesInDoubt } from './outside.fixture.ts';

const loaded: LoadedSimulation = await loadSimulation('raft');

describe('Raft, explored', () => {
  const explored = ({ verdict, states, depth }: ExplorationReport) => ({ verdict, states, depth });

  it('holds in every state of three members reachable from figure 8 within the bounds', {
    timeout: 120_000,
  }, () => {
    const report = explore(loaded.simulation);
    expect(report.violation).toBeUndefined();
    expect(report.neverHeld).toEqual([]);
    expect({ ...explored(report), bound: report.bound }).toEqual({
      verdict: 'not exhaustive',
      bound: 'maxDepth',
      states: 288_084,
      depth: 21,
    });
  });

  it('holds in all states if messages keep their order', { timeout: 60_000 }, () => {
    const { exploration } = loaded.simulation;
    if (exploration === undefined) throw new Error('Expected an exploration.');
    const report = explore({ ...loaded.simulation, exploration: { ...exploration, fifo: true, maxDepth: 100 } });
    expect(explored(report)).toEqual({ verdict: 'holds', states: 62_370, depth: 45 });
  });

  const two = (simulation: AnySimulation) => ({ ...simulation, exploration: ofTwo as never });

  it('holds in all states of two members, in any order of messages', { timeout: 60_000 }, () => {
    const report = explore(two(loaded.simulation));
    expect(report.neverHeld).toEqual([]);
    expect(explored(report)).toEqual({ verdict: 'holds', states: 124_044, depth: 42 });
  });

  it.each([
    ['raft-2', 18],
    ['raft-6', 4],
    ['raft-7', 14],
    ['raft-11', 8],
    ['raft-12', 12],
  ])('finds %s in %i steps of two members', { timeout: 60_000 }, (id, steps) => {
    const { verdict, violation } = explore(two(injectBug(loaded, id)));
    expect([verdict, violation?.trace.steps.length]).toEqual(['violated', steps]);
  });

  // Each number is the length of the shortest trace that shows the bug.
  it.each([
    ['raft-1', 19, 'leader completeness'],
    ['raft-2', 18, 'what counts is on disk'],
    ['raft-11', 8, 'what counts is on disk'],
  ])('finds %s in %i steps', { timeout: 60_000 }, (id, steps, what) => {
    const { verdict, violation } = explore(injectBug(loaded, id));
    expect(verdict).toBe('violated');
    expect(violation?.trace.steps.length).toBe(steps);
    expect(violation?.why).toContain(what);
  });
});

describe('Raft, simulated without a bug', () => {
  it.each([
    ['figure 8', figure8],
    ['drifting clocks', driftingClocks],
    ['votes in doubt', votesInDoubt],
    ['mostly idle groups', mostlyIdle],
  ])('breaks no property in the world of %s', { timeout: 300_000 }, async (_, world) => {
    const simulation = world(loaded.simulation as never) as unknown as AnySimulation;
    expect(await firstViolation(simulation, 300)).toBeUndefined();
  });
});
