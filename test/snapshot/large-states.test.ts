/** A large state is encoded once and decoded once, and returns as a small one does. */
import { createSystem, type RefOf, type System, type SystemSnapshot } from 'troupe';
import { decodeSnapshot, encodeSnapshot, relocateSnapshot } from 'troupe/snapshot';
import { describe, expect, it } from 'vitest';
import { SILENT } from '../actors/hosts.ts';
import { Archive, calls, type Index } from './fixtures/archive.ts';

const OPTIONS = { nodes: 'inline', logger: SILENT, handleSigterm: false } as const;
const stored = (snapshot: SystemSnapshot): SystemSnapshot => decodeSnapshot(encodeSnapshot(snapshot));
const archiveIn = async (system: System) => (await system.whereis('archive')) as RefOf<typeof Archive>;
const plain = (terms: number) => ({ terms, depth: 0, hasView: false });

it.each(
  [1, 1_500, 20_000].flatMap((terms) =>
    [0, 6].flatMap((depth) => [false, true].map((hasView) => ({ terms, depth, hasView }))),
  ),
)('calls encode once for an instance in a state with %j', async (contents) => {
  await using system = await createSystem(OPTIONS);
  for (let count = 0; count < 3; count++) await system.spawn(Archive, contents);
  calls.encode = 0;
  const snapshot = await system.snapshot();
  encodeSnapshot(snapshot);
  expect(calls.encode).toBe(3);
  expect(snapshot.actors.map(({ state }) => (state as { index: Index }).index.terms.length)).toEqual(
    Array(3).fill(contents.terms),
  );
});

it('decodes a large state once in a restore, and does not encode it', async () => {
  await using original = await createSystem(OPTIONS);
  await original.spawn(Archive, plain(100_000), { name: 'archive' });
  const bytes = encodeSnapshot(await original.snapshot());
  Object.assign(calls, { encode: 0, decode: 0 });
  await using system = await createSystem({ ...OPTIONS, restore: decodeSnapshot(bytes) });
  expect(calls).toEqual({ encode: 0, decode: 1 });
  expect(await (await archiveIn(system)).ask.describe()).toMatchObject({ terms: 100_000 });
});

it('restores a change that the application has made to a large state', async () => {
  await using original = await createSystem(OPTIONS);
  await original.spawn(Archive, plain(20_000), { name: 'archive' });
  const restore = stored(await original.snapshot());
  for (const { state } of restore.actors) (state as { index: Index }).index.terms.length = 7;
  await using system = await createSystem({ ...OPTIONS, restore });
  expect(await (await archiveIn(system)).ask.describe()).toMatchObject({ terms: 7 });
});

const ROUTES: Record<string, (snapshot: SystemSnapshot) => SystemSnapshot> = {
  directly: (snapshot) => snapshot,
  'from a file': stored,
  'from the file of a copy': (snapshot) => stored({ ...snapshot }),
  'after a relocation': (snapshot) => relocateSnapshot(stored(snapshot), (url) => url),
};

describe.each([
  [10, 0, Object.entries(ROUTES)],
  [20_000, 0, Object.entries(ROUTES)],
  [20_000, 2_100, [['from a file', stored]]],
] as const)('a state with %i terms and %i more refs', (terms, more, routes) => {
  it.each<readonly [string, typeof stored]>(routes)(
    'keeps its refs and shared objects, restored twice %s',
    async (_, route) => {
      await using original = await createSystem(OPTIONS);
      const archive = await original.spawn(Archive, plain(terms), { name: 'archive' });
      const others = await Promise.all(
        Array.from({ length: 2 + more }, (_, at) => original.spawn(Archive, plain(at % 5))),
      );
      await archive.ask.keep([archive, ...others]);
      await original.stop(others[0] as RefOf<typeof Archive>);
      for (const text of ['first', 'second']) archive.tell.note({ text });
      await archive.ask.describe();

      await using between = await createSystem({ ...OPTIONS, restore: route(await original.snapshot()) });
      await using system = await createSystem({ ...OPTIONS, restore: route(await between.snapshot()) });
      // A system that stops with stashed tells reports them as lost.
      for (const each of [original, between, system]) await (await archiveIn(each)).ask.open();
      const restored = await archiveIn(system);
      const { refs, ...rest } = await restored.ask.describe();
      const seen = ['opened', ['first', true], ['second', true]];
      expect(rest).toEqual({ terms, seen, contents: plain(terms) });
      const answers = (refs as RefOf<typeof Archive>[]).slice(0, 3).map((ref) =>
        ref.ask.describe().then(
          ({ terms }) => terms,
          ({ code }) => code,
        ),
      );
      expect([refs.length, ...(await Promise.all(answers))]).toEqual([3 + more, terms, 'TROUPE_DEAD_REF', 1]);
    },
  );
});

it('translates the refs in a large state when the nodes have another order', async () => {
  await using original = await createSystem({ ...OPTIONS, nodes: ['a', 'b'] });
  const archive = await original.spawn(Archive, plain(100_000), { name: 'archive', node: 'a' });
  await archive.ask.keep([await original.spawn(Archive, plain(4), { node: 'b' }), archive]);
  await using system = await createSystem({
    ...OPTIONS,
    nodes: ['b', 'a'],
    restore: stored(await original.snapshot()),
  });
  const refs = (await (await archiveIn(system)).ask.describe()).refs as RefOf<typeof Archive>[];
  expect(await Promise.all(refs.map(async (ref) => (await ref.ask.describe()).terms))).toEqual([4, 100_000]);
});
