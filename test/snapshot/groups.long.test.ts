/**
 * Groups of cores in system snapshots. A restored group continues with its timers, pending effects and messages in
 * flight.
 */

import { createSystem, type RefOf, type System, spawnGroup } from 'troupe';
import { defineActorSimulation, RandomChooser, runActors } from 'troupe/sim';
import { decodeSnapshot, encodeSnapshot, type SystemSnapshot } from 'troupe/snapshot';
import { expect, it } from 'vitest';
import { until } from '../until.ts';
import { Courier, Forgetful, Unrecorded } from './fixtures/couriers.ts';

const COINS = 40;
/** Coins per member in the simulator. */
const FEW = 3;
const MEMBERS = ['a', 'b', 'c'] as const;
type CourierRef = RefOf<typeof Courier>;

const pause = (milliseconds: number) => new Promise((resolve) => setTimeout(resolve, milliseconds));
const members = async (system: System): Promise<CourierRef[]> => {
  const found = await Promise.all(MEMBERS.map((id) => system.whereis<CourierRef>(`couriers/${id}`)));
  return found as CourierRef[];
};

async function spawned(system: System, nodes: readonly string[], coins: number): Promise<void> {
  const placed = Object.fromEntries(MEMBERS.map((id, at) => [id, { node: nodes[at % nodes.length] as string }]));
  await spawnGroup(system, Courier, { group: 'couriers', members: placed, options: { coins } });
  for (const member of await members(system)) await member.ask.request({ kind: 'start' });
}

async function settled(system: System, pause: (milliseconds: number) => Promise<unknown>): Promise<number> {
  const all = await members(system);
  for (const member of all) await member.ask.request({ kind: 'stop' });
  let standing = 0;
  for (let quiet = 0; quiet < 10; quiet++) {
    const now = await Promise.all(all.map((member) => member.ask.request({ kind: 'say' })));
    const total = now.reduce((sum, each) => sum + each.standing, 0);
    if (total !== standing) quiet = 0;
    standing = total;
    await pause(3);
  }
  return standing;
}

/** Lists the kinds of pending work that the snapshots contain. */
function placesOf(taken: readonly SystemSnapshot[]): Set<string> {
  const found = new Set<string>();
  for (const { signals, core } of taken.flatMap(({ actors }) => actors)) {
    for (const { payload } of signals) found.add((payload as { step: { what: string } }).step.what);
    if ((core?.process?.timers.length ?? 0) > 0) found.add('a timer');
    if ((core?.process?.situation.gate.waiting ?? 0) > 0) found.add('a send that waits');
    if (core?.process?.commands !== undefined) found.add('a machine that is behind');
  }
  return found;
}

/**
 * Takes `count` snapshots. Then takes more until they cover `places` kinds of pending work, which depends on timing.
 */
async function takeSnapshots(nodes: number | 'inline', count: number, places = 0): Promise<SystemSnapshot[]> {
  await using system = await createSystem({ nodes });
  await spawned(system, system.nodes, COINS);
  const taken: SystemSnapshot[] = [];
  const take = async () => decodeSnapshot(encodeSnapshot(await system.snapshot()));
  for (let at = 0; at < count; at++) {
    await pause(7);
    taken.push(await take());
  }
  await until(async () => {
    const { size } = placesOf(taken);
    if (size >= places) return true;
    const next = await take();
    if (placesOf([...taken, next]).size > size) taken.push(next);
    return false;
  }, `coins in ${places} places`);
  expect(await settled(system, pause)).toBe(COINS * MEMBERS.length);
  return taken;
}

it.each([
  ['inline', 'inline', 25, 5],
  ['on threads', 2, 3, 1],
] as const)('restored groups neither lose nor duplicate coins, %s', async (_, nodes, count, places) => {
  const taken = await takeSnapshots(nodes, count, places);
  for (const restore of taken) {
    expect(restore.suspended).toEqual([]);
    await using system = await createSystem({ nodes, restore });
    await pause(5);
    expect(await settled(system, pause)).toBe(COINS * MEMBERS.length);
  }
  // Check that the snapshots contained pending work that could have been lost.
  expect(placesOf(taken).size).toBeGreaterThanOrEqual(places);
});

it('groups are restored in the simulator under any delays', async () => {
  const faults = { processes: { crashes: () => 0 } };
  for (let seed = 0; seed < 50; seed++) {
    let from: SystemSnapshot | undefined;
    let standing = 0;
    const before = defineActorSimulation({
      name: 'couriers',
      nodes: [1, 3],
      options: {},
      faults,
      run: async (system, world) => {
        await spawned(system, ['main', ...world.nodes], FEW);
        await world.sleep(world.choose('pause', 30));
        from = await system.snapshot();
      },
    });
    expect((await runActors(before, new RandomChooser(seed))).violation, `seed ${seed}`).toBeUndefined();
    const after = defineActorSimulation({
      name: 'couriers-go-on',
      nodes: 1,
      options: {},
      from: from as SystemSnapshot,
      faults,
      run: async (system, world) => {
        await world.sleep(world.choose('pause', 30));
        standing = await settled(system, (milliseconds) => world.sleep(30 * milliseconds));
      },
    });
    expect((await runActors(after, new RandomChooser(seed))).violation, `seed ${seed}`).toBeUndefined();
    expect(standing, `seed ${seed}`).toBe(FEW * MEMBERS.length);
  }
});

it('a restored member keeps its durable writes when it fails', async () => {
  const [restore] = (await takeSnapshots('inline', 1)) as [SystemSnapshot];
  await using system = await createSystem({ nodes: 'inline', restore, logLevel: 'fatal' });
  const [member] = (await members(system)) as [CourierRef];
  const { written } = await member.ask.request({ kind: 'stop' });
  await expect(member.ask.request({ kind: 'fail' })).rejects.toThrow();
  const after = await member.ask.request({ kind: 'say' });
  expect(after.writtenBefore).toBeGreaterThanOrEqual(written);
  expect(written).toBeGreaterThan(0);
});

it('a group is restored without a stopped member, and messages to it become dead letters', async () => {
  const restore = await (async () => {
    await using system = await createSystem({ nodes: 'inline' });
    const group = { group: 'couriers', members: { a: {}, b: {}, c: {} }, options: { coins: COINS } };
    const [a, , c] = [...(await spawnGroup(system, Courier, group)).values()];
    await a?.ask.request({ kind: 'say' });
    await c?.[Symbol.asyncDispose]();
    return await system.snapshot();
  })();
  await using system = await createSystem({ nodes: 'inline', restore });
  const failed: unknown[] = [];
  system.onEvent((event) => event.type === 'failed' && failed.push(event));
  const a = (await system.whereis<CourierRef>('couriers/a')) as CourierRef;
  await a.ask.request({ kind: 'start' });
  while (system.deadLetters.counts.stopped === undefined && failed.length === 0) await pause(1);
  expect(failed).toEqual([]);
});

it('a restored member does not participate if its storage was lost with its thread', async () => {
  const restore = await (async () => {
    await using system = await createSystem({ nodes: 'inline' });
    await spawnGroup(system, Forgetful, { group: 'f', members: { a: {} }, options: { coins: 1 } });
    return await system.snapshot();
  })();
  await using system = await createSystem({ nodes: 'inline', restore, logLevel: 'fatal' });
  const member = (await system.whereis<RefOf<typeof Forgetful>>('f/a')) as RefOf<typeof Forgetful>;
  await expect(member.ask.request({ kind: 'say' })).rejects.toMatchObject({
    data: { code: 'TROUPE_CORE_STORAGE_LOST' },
  });
});

it('a snapshot reports a state machine without snapshot support, and cannot be restored', async () => {
  const snapshot = await (async () => {
    await using system = await createSystem({ nodes: 'inline' });
    await spawnGroup(system, Unrecorded, { group: 'u', members: { a: {} }, options: { coins: 1 } });
    return await system.snapshot({ whenIdle: true });
  })();
  const why = 'its machine has no snapshot';
  expect(snapshot.suspended).toMatchObject([{ actor: 'main/u/a', why }]);
  await expect(createSystem({ nodes: 'inline', restore: snapshot })).rejects.toMatchObject({
    code: 'TROUPE_SNAPSHOT_SUSPENDED',
    message: expect.stringContaining('Define snapshot and restore for the state machine of each core.'),
    data: { why: [why] },
  });
});
