/** A system that is restored twice, into other processes, nodes and code, behaves like one that never stopped. */

import * as fc from 'fast-check';
import { createSystem, type RefOf, type System, type SystemSnapshot } from 'troupe';
import { nats } from 'troupe/nats';
import type { ProcessWorld } from 'troupe/sim';
import { decodeSnapshot, encodeSnapshot, relocateSnapshot } from 'troupe/snapshot';
import { expect, it } from 'vitest';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { BY_KEY, LEARNING, newRelease, placements } from './fixtures/releases.ts';

type Release = ReturnType<typeof newRelease>;
type World = ProcessWorld<Record<string, System>>;

const node = fc.constantFrom('main', 'n1', 'n2');
const step = fc.oneof(
  fc.record({ op: fc.constant('add shard'), node, isNamed: fc.boolean() }),
  fc.record({ op: fc.constant('stop shard'), at: fc.nat(5) }),
  fc.record({ op: fc.constant('open router'), routing: fc.constantFrom('list', 'registered', 'round-robin') }),
  fc.record({ op: fc.constant('session'), node, isStopped: fc.boolean() }),
  fc.record({ op: fc.constant('timer'), sleeps: fc.nat(2) }),
  fc.record({ op: fc.constantFrom('sleep', 'restart spare') }),
);
const stage = fc.record({
  /** Undefined for a process without a cluster. */
  process: fc.constantFrom(undefined, 'a', 'b'),
  nodes: fc.shuffledSubarray(['n1', 'n2', 'spare'], { minLength: 3 }),
  addedHandlers: fc.nat(3),
  /** A copy is encoded from its contents, and not from the recorded bytes. */
  isCopied: fc.boolean(),
  steps: fc.array(step, { maxLength: 6 }),
});
type Stage = typeof stage extends fc.Arbitrary<infer T> ? T : never;
type Step = Stage['steps'][number];

const SLEEP = 10_000;
const FIRST_STEPS: readonly Step[] = [
  { op: 'add shard', node: 'n1', isNamed: false },
  { op: 'add shard', node: 'n2', isNamed: false },
  { op: 'add shard', node: 'main', isNamed: true },
];

const sleep = (system: System, ms: number): Promise<void> => new Promise((end) => system.kernel.timers.after(ms, end));
const frontOf = async (system: System) => (await system.whereis('front')) as RefOf<Release['Front']>;
const clusterOf = (process: string) => nats({ servers: 'broker:4222', name: 'shop', process, snapshots: true });

async function perform(system: System, release: Release, step: Step, label: string): Promise<void> {
  const front = await frontOf(system);
  switch (step.op) {
    case 'add shard':
      return await front.ask.addShard({ ...step, label });
    case 'stop shard': {
      const shard = (await front.ask.shards())[step.at];
      return shard && (await system.stop(shard));
    }
    case 'open router':
      return await front.ask.open(step.routing);
    case 'session': {
      const session = await system.spawn(release.loadSession(), label, { node: step.node });
      await front.ask.keep(session);
      return step.isStopped ? await system.stop(session) : undefined;
    }
    case 'timer':
      return await front.ask.later({ delay: (step.sleeps + 0.75) * SLEEP, label });
    case 'sleep':
      return await sleep(system, SLEEP);
    case 'restart spare':
      await system.kill('spare');
      return await system.whenUp('spare');
  }
}

/** Returns everything that the program can see, through the saved routers and through new ones. */
async function observe(system: System, release: Release): Promise<object> {
  const front = await frontOf(system);
  const saved = await front.ask.route();
  const shards = await front.ask.shards();
  const router = system.router(shards, BY_KEY);
  await sleep(system, LEARNING);
  const visitor = await system.spawn(release.Visitor, undefined, { node: 'spare' });
  const fromSpare = await visitor.ask.route(shards);
  await system.stop(visitor);
  return {
    saved,
    fromSpare,
    fromMain: await placements(router),
    children: await front.ask.children(),
    sessions: await front.ask.sessions(),
  };
}

/** Runs the stages in one system, which is set up as the first stage specifies. */
async function run(stages: readonly Stage[], first: number, frontNode: string, saved?: Uint8Array) {
  const [{ process, nodes, addedHandlers, isCopied }] = stages as [Stage];
  const release = newRelease(addedHandlers);
  const restore = saved && relocateSnapshot(decodeSnapshot(saved), () => release.url);
  if (restore?.actors.some(({ definition }) => definition.endsWith('#Session'))) release.loadSession();
  const main = () =>
    createSystem({
      nodes: nodes.map((name) => ({ name, restarts: 100 })),
      ...(process && { cluster: clusterOf(process) }),
      ...(restore && { restore }),
    });
  const seen: object[] = [];
  let snapshot: SystemSnapshot | undefined;
  // Every step of every stage may sleep.
  const livenessTicks = 30 * SLEEP;
  await simulateProcesses({ processes: { main }, livenessTicks }, async (world) => {
    await allUp(world);
    await world.call('main', async (system) => {
      if (first === 0) await system.spawn(release.Front, undefined, { name: 'front', node: frontNode });
      for (const [at, { steps }] of stages.entries()) {
        const all = first + at === 0 ? [...FIRST_STEPS, ...steps] : steps;
        if (first + at > 0) seen.push(await observe(system, release));
        for (const [index, step] of all.entries()) {
          await perform(system, release, step, `s${first + at}-${index}`);
          await sleep(system, LEARNING);
        }
        seen.push(await observe(system, release));
      }
      if (first + stages.length === 3) {
        await sleep(system, 3 * SLEEP);
        seen.push(await (await frontOf(system)).ask.ticks());
      }
      snapshot = await system.snapshot({ whenIdle: true });
    });
  });
  return { seen, saved: encodeSnapshot(isCopied ? { ...(snapshot as SystemSnapshot) } : (snapshot as SystemSnapshot)) };
}

it('gives the same results with two restores as with none', async () => {
  const compare = async (stages: Stage[], frontNode: string): Promise<void> => {
    const seen: object[] = [];
    let saved: Uint8Array | undefined;
    for (const [at, stage] of stages.entries()) {
      const result = await run([stage], at, frontNode, saved);
      seen.push(...result.seen);
      saved = result.saved;
    }
    expect(decodeSnapshot(saved as Uint8Array).actors.length).toBeGreaterThan(0);
    expect(seen).toEqual((await run(stages, 0, frontNode)).seen);
  };
  const stages = fc.array(stage, { minLength: 3, maxLength: 3 });
  await fc.assert(fc.property(stages, node, compare), {
    numRuns: 20,
  });
});

it('restores a ref to a stopped actor beside a new actor with other handlers', async () => {
  const stageOf = (addedHandlers: number, steps: Step[]): Stage[] => [
    { process: undefined, nodes: ['n1', 'n2', 'spare'], addedHandlers, isCopied: false, steps },
  ];
  const first = await run(stageOf(0, [{ op: 'session', node: 'n1', isStopped: true }]), 0, 'n2');
  const second = await run(stageOf(1, [{ op: 'session', node: 'n1', isStopped: false }]), 1, 'n2', first.saved);
  const third = await run(stageOf(2, []), 2, 'n2', second.saved);
  expect(third.seen[0]).toMatchObject({ sessions: ['TROUPE_DEAD_REF', 's1-0'] });
});

/** Runs a scenario in a cluster of the named processes, each with its snapshot if it has one. */
function inCluster(
  release: Release,
  snapshots: Readonly<Record<string, SystemSnapshot | undefined>>,
  scenario: (world: World) => Promise<unknown>,
): Promise<unknown> {
  const main = ({ name }: { name: string }): Promise<System> => {
    const restore = snapshots[name];
    const options = { nodes: 2, cluster: clusterOf(name), definitions: [release.Shard] };
    return createSystem({ ...options, ...(restore && { restore }) });
  };
  return simulateProcesses({ processes: replicas(Object.keys(snapshots), main) }, async (world) => {
    await allUp(world);
    await scenario(world);
  });
}

const addShards = (world: World, release: Release, process: string): Promise<void> =>
  world.call(process, async (system) => {
    for (const [at, node] of ['main', 'n1', 'n2'].entries())
      await system.spawn(release.Shard, `${process}${at}`, {
        node,
        offer: 'shards',
        ...(at < 2 && { name: `s${at}` }),
      });
  });

/** Returns the placements of a new router over the registered shards, on the main node and on a worker. */
async function routeFrom(system: System, release: Release, count: number): Promise<string> {
  const router = system.router<{ label(key: string): string }>('shards', BY_KEY);
  await router.ready(count);
  const visitor = await system.spawn(release.Visitor, undefined, { node: system.nodes.at(-1) as string });
  const labels = await placements(router);
  expect(await visitor.ask.route([...router.routees])).toBe(labels);
  return labels;
}

async function savedProcess(release: Release): Promise<{ before: string; snapshot: SystemSnapshot }> {
  let saved: Awaited<ReturnType<typeof savedProcess>> | undefined;
  await inCluster(release, { a: undefined }, async (world) => {
    await addShards(world, release, 'a');
    saved = await world.call('a', async (system) => ({
      before: await routeFrom(system, release, 3),
      snapshot: decodeSnapshot(encodeSnapshot(await system.snapshot({ whenIdle: true }))),
    }));
  });
  return saved ?? expect.unreachable();
}

it('lets other processes place keys as before, after a process returns under a new name', async () => {
  const release = newRelease(0);
  const { before, snapshot } = await savedProcess(release);
  await inCluster(release, { b: snapshot, c: undefined }, async (world) => {
    for (const name of ['b', 'c'])
      expect(await world.call(name, (system) => routeFrom(system, release, 3))).toBe(before);
  });
});

it('spreads keys over two copies of one process, in the same way in each', async () => {
  const release = newRelease(0);
  const { snapshot } = await savedProcess(release);
  const labelled = (process: string): SystemSnapshot => ({
    ...snapshot,
    actors: snapshot.actors.map((actor) => ({ ...actor, state: { label: process } })),
  });
  await inCluster(release, { b: labelled('b'), c: labelled('c') }, async (world) => {
    const labels = await world.call('b', (system) => routeFrom(system, release, 6));
    expect(new Set(labels.split(','))).toEqual(new Set(['b', 'c']));
    expect(await world.call('c', (system) => routeFrom(system, release, 6))).toBe(labels);
  });
});

it('keeps the placements of a whole cluster that is restored in one system, and again', async () => {
  const release = newRelease(0);
  let before: string | undefined;
  let snapshot: SystemSnapshot | undefined;
  await inCluster(release, { a: undefined, b: undefined }, async (world) => {
    for (const name of ['a', 'b']) await addShards(world, release, name);
    before = await world.call('a', (system) => routeFrom(system, release, 6));
    snapshot = await world.call('a', (system) => system.snapshot({ cluster: true }));
  });
  for (const _ of ['first', 'second']) {
    const restore = decodeSnapshot(encodeSnapshot(snapshot as SystemSnapshot));
    const nodes = restore.nodes.filter(({ name }) => name !== 'main').map(({ name }) => ({ name }));
    const main = () => createSystem({ nodes: nodes.toReversed(), restore });
    await simulateProcesses({ processes: { main } }, async (world) => {
      await allUp(world);
      expect(await world.call('main', (system) => routeFrom(system, release, 6))).toBe(before);
      snapshot = await world.call('main', (system) => system.snapshot({ whenIdle: true }));
    });
  }
});

it('continues the ids of actors after two restores of a ref to another process', async () => {
  const release = newRelease(0);
  const saveNextId = async (system: System) => ({
    snapshot: await system.snapshot({ whenIdle: true }),
    next: String(await system.spawn(release.Shard, 'next', { node: 'main' })),
  });
  let saved: Awaited<ReturnType<typeof saveNextId>> | undefined;
  await inCluster(release, { a: undefined, b: undefined }, async (world) => {
    await addShards(world, release, 'b');
    saved = await world.call('a', async (system) => {
      const front = await system.spawn(release.Front, undefined, { name: 'front', node: 'n1' });
      const router = system.router<{ label(key: string): string }>('shards', BY_KEY);
      await router.ready(3);
      for (const ref of router.routees) await front.ask.keep(ref);
      return await saveNextId(system);
    });
  });
  const next = saved?.next;
  for (const _ of ['first', 'second'])
    await inCluster(release, { a: saved?.snapshot }, async (world) => {
      saved = await world.call('a', saveNextId);
      expect(saved.next).toBe(next);
      const labels = await world.call('a', async (system) => await (await frontOf(system)).ask.sessions());
      expect(labels).toEqual(Array(3).fill('TROUPE_DEAD_REF'));
    });
});

it('keeps the placements of a snapshot from before release 0.7, on reordered nodes', async () => {
  const stageOn = (nodes: string[]): Stage[] => [
    { process: undefined, nodes, addedHandlers: 0, isCopied: false, steps: [{ op: 'open router', routing: 'list' }] },
  ];
  const first = await run(stageOn(['n1', 'n2', 'spare']), 0, 'n1');
  const older = encodeSnapshot({ ...decodeSnapshot(first.saved), identityPrefixes: undefined });
  const second = await run(stageOn(['spare', 'n2', 'n1']), 1, 'n1', older);
  expect(second.seen[0]).toEqual(first.seen[0]);
});

it('places keys as release 0.6 does, in a system that was never restored', async () => {
  const release = newRelease(0);
  const alone = await run(
    [{ process: undefined, nodes: ['n1', 'n2', 'spare'], addedHandlers: 0, isCopied: false, steps: [] }],
    0,
    'n1',
  );
  expect(alone.seen[0]).toMatchObject({ fromMain: 's0-2,s0-2,s0-1,s0-2,s0-2,s0-1,s0-0,s0-0,s0-0,s0-2,s0-2,s0-0' });
  expect((await savedProcess(release)).before).toBe('a2,a1,a1,a2,a2,a0,a2,a2,a2,a1,a1,a0');
});
