/** How the end of actors meets streams, start hooks, services, tasks, snapshots and other threads. */

import { setTimeout as sleep } from 'node:timers/promises';
import { createSystem, defineActor, spawnGroup } from 'troupe';
import { ticks } from 'troupe/protocol';
import * as raft from 'troupe/raft';
import { testSystem } from 'troupe/testkit';
import { describe, expect, it } from 'vitest';
import { delays, simulateActors } from '../simulate.ts';
import { until } from '../until.ts';
import { Leadership } from './cores/fixtures/stacks.ts';
import { Clerk, counter } from './fixtures/clerk.ts';
import { Hog } from './fixtures/hog.ts';
import { Ledger, Part } from './fixtures/programs.ts';
import { SILENT } from './hosts.ts';

const DISCARDED = 'TROUPE_MESSAGES_DISCARDED';

const Feed = defineActor(import.meta, 'Feed', {
  init: () => ({ lines: [] as number[] }),
  on: {
    say({ lines }, line: number, ctx) {
      lines.push(line);
      ctx.unstashAll();
    },
    async *follow({ lines }, _none: undefined, ctx) {
      for (let next = 0; ; next++) {
        while (next === lines.length) yield* ctx.stash();
        yield lines[next] as number;
      }
    },
  },
});

const Store = raft.defineRaft(import.meta, 'EndingStore', raft.keyValue());

const Writer = defineActor(import.meta, 'Writer', {
  init: (done: Int32Array) => ({ done }),
  on: {
    async write({ done }, key: string, ctx) {
      await ctx.sleep(10);
      await new raft.KeyValueStore(await raft.attach(ctx, { machine: Store })).put(key, 1);
      Atomics.add(done, 0, 1);
    },
  },
});

async function simulate(scenario: Parameters<typeof simulateActors>[1]): Promise<void> {
  await simulateActors({ nodes: 2, faults: delays(3) }, scenario);
}

describe.each(['stop', 'close', 'drain'] as const)('%s', (way) => {
  it.each(['main', 'n1'])('lets a stream on %s send the items that it has ready', (node) =>
    simulate(async (system, world) => {
      const feed = await system.spawn(Feed, undefined, { node });
      const lines: number[] = [];
      const read = async (): Promise<void> => {
        for await (const line of feed.stream.follow()) lines.push(line);
      };
      const ended = read().catch(({ code }) => code);
      await world.sleep(100);
      const said = Array.from({ length: 30 }, (_, line) => line);
      for (const line of said) feed.tell.say(line);
      await (way === 'stop' ? system.stop(feed) : system[way]());
      expect([await ended, lines]).toEqual(['TROUPE_STREAM_CLOSED', said]);
    }),
  );
});

it('a drain lists the start hooks that it has interrupted, and is complete', async () => {
  const system = testSystem();
  const { words } = new Ledger();
  await system.spawn(Part, { words, start: 'connect' });
  const loop = await system.spawn(Part, { words, start: 'loop' });
  expect(await system.drain()).toMatchObject({ isComplete: true, interrupted: [`${loop}`] });
  expect(system.logs.filter(({ text }) => text?.includes('start hook'))).toMatchObject([
    { level: 'warn', fields: { actor: `${loop}` } },
  ]);
});

it('close with discard ends the wait of a disposal, without an error', async () => {
  const system = testSystem();
  const done = counter();
  (await system.spawn(Clerk, done)).tell.work(5_000);
  await Promise.all([system.close(), system.close({ discard: true })]);
  expect(done[0]).toBe(0);
});

it.each(['main', 'n1'])('a stop of a child on %s reports the tells that the failure of its parent drops', (node) =>
  simulate(async (system, world) => {
    const { words } = new Ledger();
    const parent = await system.spawn(Part, { words }, { node: 'main' });
    const child = (await parent.ask.spawn([{ words }, { node }])) as typeof parent;
    for (let count = 0; count < 3; count++) child.tell.slow(1_000);
    const stopped = system.stop(child).catch(({ code, data }) => [code, data.count]);
    await world.sleep(100);
    parent.tell.crash();
    expect(await stopped).toEqual([DISCARDED, 3]);
  }),
);

describe('an ask has an unknown outcome', () => {
  it.each(['main', 'n1'])('if a stop interrupts its handler on %s', (node) =>
    simulate(async (system, world) => {
      const clerk = await system.spawn(Clerk, counter(), { node });
      const asked = clerk.ask.work(1_000).catch(({ code, kind }) => [code, kind]);
      await world.sleep(100);
      await system.stop(clerk, { discard: true });
      expect(await asked).toEqual(['TROUPE_STOPPED', 'outcome-unknown']);
    }),
  );
});

describe('with a service', () => {
  const options = { machine: Store, nodes: ['main', 'n1', 'n2'], storage: 'memory' } as const;

  it('disposing its handle waits for the tells that need it, and leaves the actors running', () =>
    simulate(async (system) => {
      const done = counter();
      const writer = await system.spawn(Writer, done, { node: 'n1' });
      const relay = await system.spawn(Clerk, counter(), { node: 'n2' });
      {
        await using _store = await raft.start(system, options);
        for (let key = 0; key < 5; key++) writer.tell.write(`${key}`);
      }
      expect([done[0], await relay.ask.work(0)]).toEqual([5, 1]);
    }));

  it.each(['close', 'drain'] as const)('%s waits for a call, and not for streams or a long poll', (way) =>
    simulate(async (system, world) => {
      const store = new raft.KeyValueStore(await raft.start(system, { ...options, nodes: ['n1', 'n2'] }));
      const { words } = new Ledger();
      const part = await system.spawn(Part, { words }, { node: 'n1' });
      part.ask.upload(undefined, { timeout: 60_000 }).catch(() => {});
      for (const stream of [part.stream.ticks(), part.stream.progress()]) Array.fromAsync(stream).catch(() => {});
      await store.put('first', 1);
      const start = world.now;
      const put = store.put('last', 1).then(() => 'written');
      await system[way]();
      expect([await put, world.now - start < 2_000]).toEqual(['written', true]);
    }),
  );
});

describe('removeNode', () => {
  it('lets the actors finish their work with their children on other nodes', () =>
    simulate(async (system) => {
      const ledger = new Ledger();
      const boss = await system.spawn(Part, { words: ledger.words }, { node: 'n1' });
      await boss.ask.hire(['n1', 'n2', 'main']);
      const kinds = ['forward', 'lookUp', 'keep'];
      for (let job = 0; job < 9; job++) boss.tell.job([kinds[Math.floor(job / 3)] as string, job]);
      await system.removeNode('n1');
      expect(ledger.words[0]).toBe(9);
    }));

  it.each([false, true])('reports unhandled tells unless it discards them (%s)', (discard) =>
    simulate(async (system) => {
      const clerk = await system.spawn(Clerk, counter(), { node: 'n1' });
      for (let count = 0; count < 3; count++) clerk.tell.work(60_000);
      const error = await system.removeNode('n1', { timeout: 500, discard }).catch(({ code, data }) => [code, data]);
      expect(error).toEqual(discard ? undefined : [DISCARDED, { count: 3, actors: [`${clerk}`] }]);
      expect(system.nodes).toEqual(['main', 'n2']);
    }),
  );
});

it('a snapshot during a stop shows the tree as stopping, and the stop loses nothing', () =>
  simulate(async (system, world) => {
    const clerk = await system.spawn(Clerk, new Int32Array(1), { node: 'n1' });
    await clerk.ask.hire('n2');
    for (let count = 0; count < 10; count++) clerk.tell.delegate(50);
    const stopped = system.stop(clerk);
    await world.sleep(100);
    const { suspended } = await system.snapshot();
    await stopped;
    expect([suspended.map(({ why }) => why), system.deadLetters.list()]).toEqual([['it stops', 'it stops'], []]);
  }));

it('a stop waits for a blocked thread only if that thread keeps tells back', async () => {
  const nodes = ['n1', 'n2'].map((name) => ({ name, hangTimeout: false as const }));
  await using system = await createSystem({ nodes, ringBytes: 4_096, logger: SILENT, handleSigterm: false });
  const hog = await system.spawn(Hog, undefined, { node: 'n2' });
  async function whileBlocked(tells: number, act: (stopped: Promise<void>) => Promise<void>): Promise<number> {
    const [gate, { words }] = [counter(), new Ledger()];
    const sink = await system.spawn(Part, { words }, { node: 'n1', shutdown: 'infinity' });
    hog.tell.block({ gate, to: sink as never, tells });
    await until(() => Atomics.load(gate, 0) === 1);
    const stopped = system.stop(sink);
    await act(stopped);
    Atomics.store(gate, 0, 2);
    Atomics.notify(gate, 0);
    await stopped;
    return Atomics.load(words, 0);
  }
  expect(await whileBlocked(0, (stopped) => stopped)).toBe(0);
  expect(await whileBlocked(500, () => sleep(200))).toBe(500);
});

it.each(['a disposal', 'removeNode'])(
  '%s takes no heartbeat between protocol cores for a lost tell',
  async (ending) => {
    for (let seed = 0; seed < 8; seed++)
      await simulateActors({ seed, nodes: 3, faults: delays(20) }, async (system) => {
        const members = { n1: { node: 'n1' }, n2: { node: 'n2' }, n3: { node: 'n3' } };
        await spawnGroup(system, Leadership, { group: 'g', members, options: { periodTicks: ticks(5) } });
        await new Promise<void>((resolve) => system.kernel.timers.after(100 + seed, resolve));
        await expect(ending === 'removeNode' ? system.removeNode('n1') : system.close()).resolves.toBeUndefined();
      });
  },
);
