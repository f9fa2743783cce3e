/** For random pairs of values, every comparison gives the verdict of the codec's equality. */
import { isSameValue } from '@troupe/codec';
import * as fc from 'fast-check';
import { createSystem } from 'troupe';
import * as dht from 'troupe/dht';
import type { KeyValueStore } from 'troupe/raft';
import { afterAll, expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';
import { sendable } from './arbitrary-value.fixture.ts';
import { Box, graph, Keeper } from './fixtures/paths.ts';
import { STORES, WRAPPED_STORES } from './stores.fixture.ts';

const PATIENT = { timeout: 60_000 };
const PLACEMENT = { nodes: { a: 'main', b: 'main', c: 'main', d: 'main' }, storage: 'memory' } as const;

const system = await createSystem({ nodes: 'inline', handleSigterm: false, logLevel: 'fatal' });
afterAll(() => system[Symbol.asyncDispose]());
const keeper = await system.spawn(Keeper, undefined);

type Pair = readonly [one: unknown, other: unknown, isSame: boolean];

const part = { id: 1 };
/** Values that an approximate equality gets wrong. */
const KNOWN: readonly Pair[] = [
  [Temporal.PlainDate.from('2030-01-01'), Temporal.PlainDate.from('2030-01-02'), false],
  [Temporal.Duration.from('P1D'), Temporal.Duration.from('P1D'), true],
  [new Date(1), new Date(2), false],
  [new Box(1), new Box(2), false],
  [Buffer.from('a'), Uint8Array.of(97), false],
  [Buffer.from('a'), Buffer.from('a'), true],
  [Object.create(null), {}, false],
  [new Array(1), [undefined], false],
  [{ a: undefined }, {}, false],
  [0, -0, false],
  [Number.NaN, Number.NaN, true],
  [{ a: 1, b: 2 }, { b: 2, a: 1 }, true],
  [new Set([1, part]), new Set([{ id: 1 }, 1]), true],
  [[part, part], [{ id: 1 }, { id: 1 }], true],
  [graph(40), graph(40), true],
  [graph(40), graph(41), false],
];

/** Members keep a small tree as it is, and a large one encoded. */
const padding = () => Array.from({ length: 40 }, (_, at) => at);
const samples = await fc.sample(sendable, { numRuns: repetitions(120) });
const random = await Promise.all(
  samples.map(async (value, at): Promise<Pair> => {
    const other = at % 2 === 0 ? await keeper.ask.echo(value) : samples[at - 1];
    return [[value], [other], isSameValue(value, other)];
  }),
);
const PAIRS = [...KNOWN, ...random].flatMap(([one, other, isSame]): Pair[] => [
  [one, other, isSame],
  [{ one, padding: padding() }, { padding: padding(), one: other }, isSame],
]);

async function expectVerdicts(compare: (key: string, one: unknown, other: unknown) => Promise<boolean>): Promise<void> {
  const verdicts = await Promise.all(PAIRS.map(([one, other], key) => compare(`${key}`, one, other)));
  expect(verdicts).toEqual(PAIRS.map(([, , isSame]) => isSame));
}

it('the equality itself', () => expectVerdicts(async (_key, one, other) => isSameValue(one, other)));

it.each([
  ...Object.entries(STORES).map(([engine, start]) => ['the key-value store', engine, start] as const),
  ...Object.entries(WRAPPED_STORES).map(([engine, start]) => ['a wrapped store', engine, start] as const),
])('%s on %s', async (name, _engine, start) => {
  using store: KeyValueStore = await start(system, PLACEMENT);
  await using _handle = store.handle;
  const afterPut = (compare: (key: string, value: unknown) => Promise<boolean>) =>
    expectVerdicts(async (key, one, other) => {
      await store.put(key, one, PATIENT);
      return await compare(key, other);
    });
  await afterPut(async (key, value) => (await store.compareAndSet(key, { value }, 0, PATIENT)).revision !== null);
  await afterPut(async (key, value) => (await store.compareAndDelete(key, { value }, PATIENT)).revision !== null);
  if (name === 'the key-value store')
    await afterPut(
      async (key, value) => (await store.transaction({ conditions: [{ key, value }] }, PATIENT)).succeeded,
    );
});

it('the DHT', async () => {
  await using table = await dht.start(system, { nodes: PLACEMENT.nodes, strongPrefixes: ['!'] });
  await expectVerdicts(async (key, one, other) => {
    await table.put(`!${key}`, one, PATIENT);
    return await table.compareAndSet(`!${key}`, other, 0, PATIENT);
  });
});
