import { Random } from '@troupe/protocol/testing';
import { expect, it } from 'vitest';
import { createRing } from '../ring/ring.ts';
import { addSibling, contextOfEntry, type Entry, mergeEntries, tombstoneOf } from './entry.ts';
import { createStore, getEntry, type MerkleStore, setEntry } from './merkle-store.ts';

const { layout } = createRing({ store: 's', partitions: 2, leaves: 2 }, ['a']);

/** The states of one key that three actors produce by writing, deleting and exchanging entries at random. */
function siblingStates(random: Random): Entry[] {
  const replicas: (Entry | null)[] = [null, null, null];
  return Array.from({ length: 12 }, (_, step) => {
    const actor = random.below(3);
    const ours = replicas[actor] ?? null;
    const context = contextOfEntry(replicas[random.below(3)] ?? null);
    const isDelete = context.length > 0 && random.below(3) === 0;
    const entry = isDelete
      ? mergeEntries(ours, tombstoneOf(context))
      : addSibling(ours, context, `actor${actor}`, `v${step}`);
    replicas[actor] = entry;
    return entry;
  });
}

function registerStates(random: Random): Entry[] {
  return Array.from({ length: 12 }, (_, writer) => [
    2 ** 50 + random.below(4),
    writer,
    writer % 3 === 0 ? null : `v${writer}`,
  ]);
}

function mergedInRandomOrder(random: Random, writes: readonly (readonly [string, Entry])[]): MerkleStore {
  const store = createStore(layout);
  const pending = [...writes, ...writes];
  while (pending.length > 0) {
    const [[key, entry]] = pending.splice(random.below(pending.length), 1) as [[string, Entry]];
    setEntry(store, key, mergeEntries(getEntry(store, key), entry));
  }
  return store;
}

it.each([siblingStates, registerStates])('has equal entries and hashes after any order of merges %#', (states) => {
  for (let seed = 0; seed < 100; seed++) {
    const random = new Random(seed);
    const writes = ['a', 'b', 'c'].flatMap((key) => states(random).map((entry) => [key, entry] as const));
    expect(mergedInRandomOrder(random, writes)).toEqual(mergedInRandomOrder(random, writes));
  }
});

it('changes the root with every version, and restores it when the key is removed', () => {
  const store = createStore(layout);
  const versions: Entry[] = [
    [1, 1, 'v'],
    [2, 1, 'v'],
    [2, 2, 'v'],
    [2 ** 32 + 2, 2, null],
    [['x', 1, ['v']]],
    [['x', 1, []]],
    [['y', 1, []]],
  ];
  const roots = versions.map((entry) => {
    setEntry(store, 'a', entry);
    return store.roots.join();
  });
  expect(new Set(roots).size).toBe(versions.length);
  setEntry(store, 'a', null);
  expect(store).toEqual(createStore(layout));
});
