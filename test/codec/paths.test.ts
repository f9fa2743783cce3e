/** Every path delivers what a message delivers, or rejects the value as the manual says. */
import * as fc from 'fast-check';
import { createSystem, move, type RefOf, share } from 'troupe';
import * as commit from 'troupe/commit';
import * as dht from 'troupe/dht';
import type * as raft from 'troupe/raft';
import { RandomChooser } from 'troupe/sim';
import { decodeSnapshot, encodeSnapshot } from 'troupe/snapshot';
import * as transactions from 'troupe/transactions';
import { afterAll, describe, expect, it } from 'vitest';
import { keys } from '../compose/fixtures/accounts.ts';
import { testDirectory } from '../directories.ts';
import { repetitions } from '../repetitions.ts';
import { sendable } from './arbitrary-value.fixture.ts';
import { difference, withoutStacks } from './difference.fixture.ts';
import * as fixtures from './fixtures/paths.ts';
import { MACHINES, STORES, WRAPPED_STORES } from './stores.fixture.ts';

const { Box, Keeper, graph } = fixtures;
const PATIENT = { timeout: 60_000 };
const OPTIONS = { nodes: 1, askTimeout: 60_000, handleSigterm: false, logLevel: 'fatal' } as const;
const NODES = { a: 'n1', b: 'main', c: 'main', d: 'main' } as const;

/** No view in a generated value covers these bytes, which surround the views. */
const SECRET = Buffer.from('swordfish-secret');

/** Plain data in which any object may occur again, and whose views may overlap. */
const plain: fc.Arbitrary<unknown> = fc.noBias(fc.nat()).map((seed) => {
  const chooser = new RandomChooser(seed);
  const below = (count: number): number => chooser.choose('part', count);
  const { buffer } = new Uint8Array([...SECRET, ...Array(32).keys(), ...SECRET]);
  const made: unknown[] = [];
  const parts = (depth: number): unknown[] => Array.from({ length: below(4) }, () => make(depth + 1));
  const makers: ((depth: number) => unknown)[] = [
    () => [undefined, null, -0, 7, 2n ** 70n, 'text', '\ud800'][below(7)],
    () => made[below(made.length + 1)],
    () => Buffer.from('hello'),
    () => new Uint8Array(buffer, 16 + below(16), below(16)),
    () => new Uint32Array(buffer, 16 + 4 * below(4), below(4)),
    (depth) => parts(depth),
    (depth) => Object.fromEntries(parts(depth).map((part, at) => ['zyx'[at], part])),
    (depth) => Object.assign([], { [below(3)]: make(depth + 1), length: 4 }),
    (depth) => new Map(parts(depth).map((part) => [make(3), part])),
    (depth) => new Set(parts(depth)),
    (depth) => new Box(make(depth + 1)),
  ];
  function make(depth: number): unknown {
    const from = depth === 0 ? 2 : 0;
    const value = makers[from + below((depth < 3 ? makers.length : 5) - from)]?.(depth);
    made.push(value);
    return value;
  }
  return make(0);
});

const PLAIN = [
  new Uint8Array([...SECRET, 1, ...SECRET]).subarray(16, 17),
  ...(await fc.sample(plain, { numRuns: repetitions(240) })),
];
/** Only the paths of an actor's values must accept these. The first two would never finish as trees. */
const OTHERS = [
  graph(40),
  Object.assign([], { [2 ** 32 - 2]: 'last' }),
  new Box(new Date(5)),
  Array.from({ length: 50 }, (_, id) => ({ id, due: Temporal.PlainDate.from('2030-01-02'), url: new URL('x:y') })),
  ...(await fc.sample(sendable, { numRuns: repetitions(160) })).filter((value) => value !== undefined),
];
const VALUES = [...PLAIN, ...OTHERS];
const UNSENDABLE = [
  'order 17'.match(/\d+/),
  { [Symbol('key')]: 1 },
  Object.assign(new Map(), { added: 1 }),
  [() => {}],
];

const system = await createSystem(OPTIONS);
afterAll(() => system[Symbol.asyncDispose]());
const keeper = await system.spawn(Keeper, undefined, { node: 'main' });
const EXPECTED = await Promise.all(VALUES.map((value) => keeper.ask.echo(value)));

type Path = (value: unknown, key: number) => Promise<unknown>;

/** @param rejection the code with which a path for plain data may reject any other value */
async function expectAsMessages(path: Path, rejection?: RegExp): Promise<void> {
  const differences = await Promise.all(
    VALUES.map((value, key) =>
      path(value, key).then(
        (arrived) => difference(arrived, EXPECTED[key]),
        (error) => (key >= PLAIN.length && rejection?.test(error.code) ? undefined : `${error.code}: ${error.message}`),
      ),
    ),
  );
  expect(differences.flatMap((found, key) => (found === undefined ? [] : `${key}: ${found}`))).toEqual([]);
}

async function expectPath(path: Path, rejection?: RegExp): Promise<void> {
  await expectAsMessages(path, rejection);
  for (const value of UNSENDABLE)
    await expect((async () => path(value, -1))()).rejects.toMatchObject({ kind: 'invalid' });
}

it('a message equals the value, and has none of the memory around its views', () => {
  expect(VALUES.flatMap((value, key) => difference(EXPECTED[key], value) ?? [])).toEqual([]);
  const views = EXPECTED.slice(0, PLAIN.length).filter((value) => ArrayBuffer.isView(value));
  expect(views.length).toBeGreaterThan(0);
  for (const { buffer } of views) expect(Buffer.from(buffer).includes(SECRET)).toBe(false);
});

it('a message to another thread', async () => {
  const remote = await system.spawn(Keeper, undefined, { node: 'n1' });
  await expectPath(async (value) => remote.ask.echo(value));
  await expectAsMessages(async (value) => remote.ask.echo(share(value)));
});

it.each(['main', 'n1'])('a spawn argument on %s', (node) =>
  expectPath(async (value) => (await system.spawn(Keeper, value, { node })).ask.kept()),
);

it('a shared value is the object itself in a spawn argument, a periodic timer and a topic', async () => {
  const { FORMATTER, FORMATTERS, Receiver } = fixtures;
  await using alone = await createSystem({ ...OPTIONS, nodes: 'inline' });
  const bytes = Uint8Array.of(1, 2);
  const receiver = await alone.spawn(Receiver, { formatter: share(FORMATTER), bytes: move(bytes) }, { node: 'main' });
  expect(bytes.length).toBe(0);
  await expect(receiver.ask.crash()).rejects.toThrow();
  await receiver.ask.listen();
  alone.publish(FORMATTERS, { formatter: share(FORMATTER), by: 'topic' });
  await expect.poll(() => receiver.ask.received(), PATIENT).toEqual({ init: [1, 2], topic: true, timer: true });
});

it('a task', () => expectPath(async (value) => system.compute(fixtures.echo, value as never)));

it('the DHT', async () => {
  await using store = await dht.start(system, { nodes: NODES });
  await expectPath(async (value, key) => {
    await store.put(`${key}`, value, PATIENT);
    return store.get(`${key}`, PATIENT);
  });
});

it('a system snapshot', async () => {
  await using saved = await createSystem(OPTIONS);
  for (const [key, value] of VALUES.entries())
    await saved.spawn(Keeper, key % 4 < 2 ? value : share(value), { name: `${key}`, node: key % 2 ? 'n1' : 'main' });
  const restore = decodeSnapshot(encodeSnapshot(await saved.snapshot({ whenIdle: true, ...PATIENT })));
  await using restored = await createSystem({ ...OPTIONS, restore });
  await expectAsMessages(async (_value, key) => (await restored.whereis<RefOf<typeof Keeper>>(`${key}`))?.ask.kept());
});

it('the calls of a protocol', async () => {
  await using relay = await fixtures.Relay.start(system, { nodes: NODES, storage: 'memory' });
  await expectPath(async (value) => (await relay.ask.relay(value, PATIENT)).at(-1), /TROUPE_NOT_PLAIN_DATA/);
});

const { TableOnRaft, TableOnPaxos, TableOnPbft, TableOnBroadcast } = fixtures;

describe.each([TableOnRaft, TableOnPaxos, TableOnPbft, TableOnBroadcast] as (typeof TableOnRaft)[])(
  '$name',
  (Table) => {
    it('delivers its payloads and results, and keeps its state through a restart', async () => {
      const options = {
        nodes: NODES,
        storage: { directory: testDirectory() },
        ...(Table.name.endsWith('Pbft') && { keys }),
      };
      {
        await using table = await Table.start(system, options);
        await expectPath((value, key) => table.ask.put([key, value], PATIENT));
        expect(await table.ask.fill(7, PATIENT)).toEqual([7, 7]);
      }
      await using table = await Table.start(system, options);
      await expectAsMessages((_value, key) => table.ask.get(key, PATIENT));
      expect(await table.ask.fill(8, PATIENT)).toEqual([8, 8]);
    });
  },
);

const WITHOUT_STACKS = withoutStacks(await Promise.all(VALUES.map((value) => keeper.ask.echo(value))));

/** @param isCompared whether replicas encode what arrives, which drops the stacks of errors */
async function expectEncoded(path: Path, isCompared: boolean): Promise<void> {
  const expected = isCompared ? WITHOUT_STACKS : EXPECTED;
  const arrived = await Promise.all(VALUES.map(path));
  expect(arrived.flatMap((value, key) => difference(value, expected[key]) ?? [])).toEqual([]);
}

it.each(Object.keys(STORES))('the key-value store on %s', async (engine) => {
  const directory = testDirectory();
  const open = async (create: boolean) =>
    (await STORES[engine]?.(system, { nodes: NODES, storage: { directory, create } })) as raft.KeyValueStore;
  {
    using store = await open(true);
    await using _handle = store.handle;
    await expectPath(async (value, key) => {
      const success = [
        { kind: 'put', key: `both/${key}`, value },
        { kind: 'get', key: `both/${key}` },
      ] as const;
      const { succeeded, results } = await store.transaction({ success }, PATIENT);
      return succeeded && results[1]?.value;
    });
    await expectPath(async (value, key) => {
      await store.put(`${key}`, value, PATIENT);
      const other = await store.compareAndSet(`${key}`, { value: [value, 'other'] }, 0, PATIENT);
      const same = await store.compareAndSet(`${key}`, { value }, value, PATIENT);
      expect([other.revision, same.revision]).toEqual([null, expect.any(Number)]);
      return same.found?.value;
    });
  }
  using store = await open(false);
  await using handle = store.handle;
  const last = await store.put('last', 0, PATIENT);
  const watched: raft.KeyValueChange[] = [];
  for await (const change of store.watch({ after: 0, ...PATIENT })) if (watched.push(change) === last) break;
  const { entries } = await store.range({}, PATIENT);
  for (const items of [watched, entries, await Array.fromAsync(store.entries({}, PATIENT))]) {
    const values = new Map(items.map((item) => [item.key, 'value' in item && item.value]));
    await expectAsMessages(async (_value, key) => values.get(`${key}`));
  }
  await expectAsMessages(async (_value, key) => (await store.get(`${key}`, PATIENT))?.value);
  await expectEncoded(async (_value, key) => {
    const answer = await handle.read({ kind: 'get', key: `${key}` }, PATIENT);
    return answer.kind === 'entry' && answer.entry?.value;
  }, engine === 'pbft');
});

it.each(Object.keys(WRAPPED_STORES))('a machine that wraps the key-value store on %s', async (engine) => {
  const directory = testDirectory();
  const open = async (create: boolean) =>
    (await WRAPPED_STORES[engine]?.(system, { nodes: NODES, storage: { directory, create } })) as raft.KeyValueStore;
  {
    using store = await open(true);
    await using _handle = store.handle;
    await expectEncoded(async (value, key) => {
      await store.put(`${key}`, value, PATIENT);
      const { revision, found } = await store.compareAndSet(`${key}`, { value }, value, PATIENT);
      return revision !== null && found?.value;
    }, true);
  }
  using store = await open(false);
  await using _handle = store.handle;
  await expectEncoded(async (_value, key) => (await store.get(`${key}`, PATIENT))?.value, true);
});

it.each(Object.keys(MACHINES))("a machine's commands, results, queries and answers on %s", async (engine) => {
  const directory = testDirectory();
  const start = MACHINES[engine] as NonNullable<(typeof MACHINES)[string]>;
  const isCompared = engine === 'pbft';
  {
    await using handle = await start(system, { nodes: NODES, storage: { directory, create: true } });
    await expectEncoded((value, key) => handle.propose([key, value], PATIENT), isCompared);
    await expectEncoded((value) => handle.read([value], PATIENT), isCompared);
    for (const value of [...UNSENDABLE, keeper, new SharedArrayBuffer(1), move(new ArrayBuffer(1)), new Proxy({}, {})])
      await expect(handle.propose([-1, value])).rejects.toMatchObject({ kind: 'invalid' });
  }
  await using handle = await start(system, { nodes: NODES, storage: { directory, create: false } });
  await expectEncoded((_value, key) => handle.read(key, PATIENT), isCompared);
});

it('the transactional store', async () => {
  const options = { nodes: NODES, groups: 1, storage: { directory: testDirectory() } };
  {
    await using store = await transactions.start(system, options);
    await expectPath((value, key) =>
      store.transaction(async (transaction) => {
        transaction.put(`${key}`, [value]);
        return (await transaction.get<unknown[]>(`${key}`))?.[0];
      }, PATIENT),
    );
  }
  await using store = await transactions.start(system, options);
  await expectAsMessages(async (_value, key) => (await store.get<unknown[]>(`${key}`, PATIENT))?.[0]);
});

it('the payload of an atomic commit', async () => {
  const participants = { recorder: { definition: fixtures.Recorder, node: 'main' } };
  await using coordinator = await commit.start(system, { nodes: { a: 'main' }, storage: 'memory', participants });
  await expectPath(async (value) => {
    const { id } = await coordinator.run({ recorder: value }, PATIENT);
    await expect.poll(() => fixtures.committed.has(id), PATIENT).toBe(true);
    return fixtures.committed.get(id);
  });
});
