/** A store on disk across simulated processes. */
import { createSystem } from 'troupe';
import { type DhtStore, start } from 'troupe/dht';
import { nats } from 'troupe/nats';
import type { ProcessWorld } from 'troupe/sim';
import { expect, it } from 'vitest';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';

type Stores = Record<'a' | 'b' | 'c', DhtStore>;
type World = ProcessWorld<Stores>;

const processes = ['a', 'b', 'c'] as const;
const ALL = { r: 3, level: 'read-your-writes' } as const;

async function open(process: string, listed: readonly string[] = processes, options = {}): Promise<DhtStore> {
  const system = await createSystem({
    cluster: nats({ servers: '127.0.0.1:4222', name: 'shop', process }),
  });
  return await start(system, {
    processes: listed,
    partitions: 4,
    strongPrefixes: ['!'],
    storage: { directory: 'data' },
    ...options,
  });
}

const main = ({ name }: { name: string }) => open(name);

async function scripted(run: (world: World) => Promise<void>): Promise<void> {
  const setup = { processes: { a: main, b: main, c: main }, safetyTicks: 120_000, seed: 1 };
  const { exits } = await simulateProcesses<Stores>(setup, run);
  expect(exits.filter(({ reason }) => reason === 'failed')).toEqual([]);
}

async function fill(world: World): Promise<void> {
  await Promise.all(processes.map(world.whenUp));
  await world.call('a', (store) => store.rebalanced());
  await world.sleep(1_000);
  await world.call('a', (store) => Promise.all([store.put('key', 1, { w: 3 }), store.put('!key', 2)]));
}

async function untilExists(world: World, process: keyof Stores, path: string): Promise<void> {
  while (!(await world.disk(process).exists(`data/${path}`))) await world.sleep(1);
}

it.each(['lock', 'raft/a.creating', 'members/a'])('completes a first start that lost power after writing %s', (path) =>
  scripted(async (world) => {
    await untilExists(world, 'a', path);
    for (const process of ['a', 'b'] as const) world.kill(process, { powerLoss: true });
    await Promise.all([world.start('a'), world.start('b')]);
    await fill(world);
    expect(await world.call('b', (store) => store.get('key', ALL))).toBe(1);
  }),
);

it.each(['store.json', 'raft/c/origin', 'members/c'])(
  'refills a wiped process and restores its vote, after a kill at %s',
  (path) =>
    scripted(async (world) => {
      await fill(world);
      await world.stop('c');
      world.disk('c').wipe();
      world.start('c').catch(() => {});
      await untilExists(world, 'c', path);
      world.kill('c');
      await world.start('c');
      await world.sleep(3_000);
      const { members } = await world.call('c', (store) => store.rebalanced().then(() => store.status()));
      expect(members.get('c')).toMatchObject({ role: 'active', keys: 1 });
      await world.stop('b');
      await world.sleep(5_000);
      expect(await world.call('c', (store) => store.get('!key'))).toBe(2);
    }),
);

it('restores the vote of a wiped process after a kill at any moment of creating its Raft store', () =>
  scripted(async (world) => {
    await fill(world);
    for (let ticks = 0, isCreated = false; !isCreated; ticks += 4) {
      await world.stop('c');
      world.disk('c').wipe();
      world.disk('c').slow(4);
      world.start('c').catch(() => {});
      await untilExists(world, 'c', 'raft/c');
      await world.sleep(ticks);
      isCreated = await world.disk('c').exists('data/raft/c/origin');
      world.kill('c');
      await world.start('c');
      await world.sleep(3_000);
      await world.call('c', (store) => store.rebalanced());
    }
    await world.stop('b');
    await world.sleep(5_000);
    expect(await world.call('c', (store) => store.get('!key'))).toBe(2);
  }));

it('starts alone after a full stop, and rejects a renamed process', () =>
  scripted(async (world) => {
    await fill(world);
    await Promise.all(processes.map((process) => world.stop(process)));
    const rejected: unknown[] = [];
    await world.upgrade('a', () => open('renamed').catch((error) => void rejected.push(error.code) as never));
    expect(rejected).toEqual(['TROUPE_DHT_FOREIGN_DIRECTORY']);
    await world.upgrade('a', main);
    expect((await world.call('a', (store) => store.status())).members.get('a')).toMatchObject({ keys: 1 });
    await Promise.all([world.start('b'), world.start('c')]);
    await world.sleep(2_000);
    expect(await world.call('a', (store) => Promise.all([store.get('key', ALL), store.get('!key')]))).toEqual([1, 2]);
  }));

it.each([
  ['in memory', 'memory'],
  ['on disk', { directory: 'data' }],
])('logs no advice about Raft members when a process %s returns empty, or the list grows', async (_, storage) => {
  const all = replicas(processes, ({ name }: { name: string }) => open(name, processes, { storage }));
  const { logs } = await simulateProcesses({ processes: all, safetyTicks: 120_000, seed: 1 }, async (world) => {
    await allUp(world);
    await world.call('a', (store) => store.put('key', 1, { w: 3 }));
    await world.stop('c');
    world.disk('c').wipe();
    await world.start('c');
    await world.sleep(3_000);
    expect(await world.call('c', (store) => store.rebalanced().then(() => store.get('key', ALL)))).toBe(1);
    if (storage !== 'memory') await world.upgrade('b', () => open('b', [...processes, 'd']));
  });
  expect(logs.filter(({ text = '' }) => /storage\.join|handle\.(add|replace)Member/.test(text))).toEqual([]);
});

it('removes a surplus voter', () => {
  const alone = ({ name }: { name: string }) => open(name, ['a']);
  return simulateProcesses({ processes: replicas(['a', 'b'], alone), seed: 1 }, async (world) => {
    await allUp(world);
    for (const listed of [['a', 'b'], ['a']]) {
      await world.upgrade('b', () => open('b', listed));
      await world.sleep(4_000);
      expect(await world.disk('b').volumesIn('data/raft')).toEqual(listed.slice(1));
    }
  });
});

it('founds a store with more members than voters, and refills one of them only after it has lost its disk', () => {
  const names = [...'abcdefgh'];
  const all = replicas(names, ({ name }: { name: string }) => open(name, names));
  return simulateProcesses({ processes: all, seed: 1 }, async (world) => {
    const settled = async () => {
      await world.sleep(2_000);
      const { ring, lostPartitions } = await world.call('a', (store) => store.rebalanced().then(() => store.status()));
      return { refilled: ring.members.flatMap(({ id, since }) => (since > 1 ? [id] : [])), lostPartitions };
    };
    await allUp(world);
    expect(await settled()).toEqual({ refilled: [], lostPartitions: [] });
    await world.stop('h');
    world.disk('h').wipe();
    await world.start('h');
    expect(await settled()).toEqual({ refilled: ['h'], lostPartitions: [] });
  });
}, 120_000);

it.each([
  ['b', 3_000],
  ['b', 20_000],
  ['d', 3_000],
  ['d', 20_000],
] as const)('takes back the idle member %s, which was removed while it was cut off for %i ms', async (id, ticks) => {
  // Anti-entropy would also bring the new ring.
  const quiet = ({ name }: { name: string }) => open(name, processes, { antiEntropyInterval: 3_600_000 });
  const setup = { processes: replicas(['a', 'b', 'c', 'd'], quiet), safetyTicks: 120_000, seed: 1 };
  await simulateProcesses(setup, async (world) => {
    await allUp(world);
    await world.sleep(5_000);
    // The cluster's view cannot change without JetStream.
    world.broker.setJetStream(false);
    world.partition([id], ticks);
    await Promise.all([world.call('a', (store) => store.remove(id)), world.sleep(ticks + 10_000)]);
    const { members } = await world.call('a', (store) => store.status());
    expect(members.get(id)).toMatchObject({ role: 'active' });
  });
});
