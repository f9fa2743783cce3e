/** Takes snapshots in the simulator over many seeds, and resumes simulations from snapshots. */

import asyncHooks from 'node:async_hooks';
import { syncBuiltinESMExports } from 'node:module';
import { defineActorSimulation, RandomChooser, runActors } from 'troupe/sim';
import { decodeSnapshot, encodeSnapshot, type SystemSnapshot } from 'troupe/snapshot';
import { expect, test, vi } from 'vitest';
import { Keeper } from './fixtures/keeper.ts';
import { banking, goingOn, type Taken } from './fixtures/simulated-bank.ts';

const SEEDS = 200;

async function run(
  crashes: number,
  seeds: number,
  whenIdle = false,
): Promise<{ taken: Taken[]; reached: Set<string> }> {
  const taken: Taken[] = [];
  const reached = new Set<string>();
  for (let seed = 0; seed < seeds; seed++) {
    // With redelivery, a marker may arrive again after its node restarts.
    const redeliver = seed % 2 === 0 ? 'none' : 'begun';
    const simulation = banking(crashes, whenIdle, redeliver, seed % 4 < 2 ? 'vector' : undefined);
    const observed = simulation.observed?.() as Taken;
    const outcome = await runActors({ ...simulation, observed: () => observed }, new RandomChooser(seed));
    expect(outcome.violation, `seed ${seed}`).toBeUndefined();
    for (const name of outcome.reached) reached.add(name);
    taken.push(observed);
  }
  return { taken, reached };
}

test('snapshots conserve money under delays, pauses and slow nodes', async () => {
  const { taken, reached } = await run(0, SEEDS);
  expect(taken.every(({ snapshots, aborted }) => snapshots.length === 4 && aborted.length === 0)).toBe(true);
  expect([...reached]).toHaveLength(1);
});

test('a node crash aborts a snapshot and is named, and no snapshot times out', async () => {
  const { taken, reached } = await run(2, 2 * SEEDS);
  const aborted = taken.flatMap((all) => all.aborted);
  expect(aborted.some((why) => /^a node ended: n[123]$/.test(why))).toBe(true);
  expect(aborted.filter((why) => why.startsWith('timed out'))).toEqual([]);
  expect([...reached]).toHaveLength(3);
});

test('a snapshot fails immediately while a node is restarting, and names the node', async () => {
  const seen: { end?: unknown } = {};
  const simulation = defineActorSimulation({
    name: 'a-node-comes-up',
    nodes: 2,
    options: {},
    faults: { processes: { crashes: () => 0, pauses: false, slow: false } },
    run: async (system, world) => {
      const isDown = new Promise<void>((resolve) => {
        system.onEvent(({ type }) => {
          if (type === 'node-down') resolve();
        });
      });
      world.crash('n1');
      await isDown;
      const early = await system.snapshot().catch(({ data }) => data);
      await system.whenUp('n1');
      seen.end = [early, (await system.snapshot()).nodes.length];
    },
  });
  expect((await runActors(simulation, new RandomChooser(1))).violation).toBeUndefined();
  expect(seen.end).toEqual([expect.objectContaining({ reason: 'a node ended', node: 'n1' }), 3]);
});

test('a node that crashes while copying suspended actors leaves no async hook enabled', async () => {
  const { createHook } = asyncHooks;
  const watching = new Set<object>();
  const spy = vi.spyOn(asyncHooks, 'createHook').mockImplementation((callbacks) => {
    const hook = createHook(callbacks);
    watching.add(hook);
    const { disable } = hook;
    hook.disable = () => {
      watching.delete(hook);
      return disable.call(hook);
    };
    return hook;
  });
  syncBuiltinESMExports();
  const simulation = defineActorSimulation({
    name: 'a-crash-between-two-slices',
    nodes: 1,
    options: {},
    faults: { processes: { crashes: () => 0, pauses: false, slow: false } },
    run: async (system, world) => {
      for (let count = 0; count < 600; count++)
        (await system.spawn(Keeper, undefined, { node: 'n1' })).tell.sleep(1_000);
      const end = system.snapshot().catch(({ data }) => data.reason);
      while (watching.size === 0) await world.sleep(1);
      world.crash('n1');
      expect(await end).toBe('a node ended');
    },
  });
  try {
    expect((await runActors(simulation, new RandomChooser(1))).violation).toBeUndefined();
  } finally {
    spy.mockRestore();
    syncBuiltinESMExports();
  }
  expect(watching.size).toBe(0);
});

async function oneToGoOnFrom(): Promise<SystemSnapshot> {
  const { taken } = await run(0, 40, true);
  const snapshots = taken.flatMap((all) => all.snapshots);
  expect(snapshots.every(({ suspended }) => suspended.length === 0)).toBe(true);
  const found = snapshots.find(({ channels, nodes }) => channels.length >= 2 && nodes.length === 3);
  return decodeSnapshot(encodeSnapshot(found as SystemSnapshot));
}

test('the simulator resumes a snapshot in many different ways, which all conserve money', async () => {
  const from = await oneToGoOnFrom();
  const ends = new Set<string>();
  for (let seed = 0; seed < 100; seed++) {
    const outcome = await runActors(goingOn(from), new RandomChooser(seed));
    expect(outcome.violation, `seed ${seed}`).toBeUndefined();
    ends.add(outcome.hash);
  }
  expect(ends.size).toBeGreaterThan(50);
});
