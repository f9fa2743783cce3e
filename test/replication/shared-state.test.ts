/** A machine with one member in each thread may keep its state in its module. A start applies each command to it once. */
import { createSystem } from 'troupe';
import * as paxos from 'troupe/paxos';
import * as raft from 'troupe/raft';
import { expect, it } from 'vitest';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';

class Book {
  items: number[];

  constructor(items: number[] = []) {
    this.items = items;
  }
}

const toBytes = (value: unknown) => new TextEncoder().encode(JSON.stringify(value));
const fromBytes = (bytes: Uint8Array) => JSON.parse(new TextDecoder().decode(bytes));

const BASE = {
  create: () => new Book(),
  apply: (book: Book, item: number) => book.items.push(item),
  query: (book: Book) => book.items,
  snapshot: (book: Book) => toBytes(book.items),
  restore: (bytes: Uint8Array) => new Book(fromBytes(bytes)),
};

/** Each call stands for loading the machine's module. */
const MODULES = {
  'one object'() {
    const book = new Book();
    return { create: () => book };
  },
  'one object that restore fills'() {
    const book = new Book();
    return { create: () => book, restore: (bytes: Uint8Array) => Object.assign(book, { items: fromBytes(bytes) }) };
  },
  'a shared array'() {
    const items: number[] = [];
    return { create: () => new Book(items) };
  },
  'a counter, and an object that create clears'() {
    const book = new Book();
    let count = 0;
    return {
      create: () => Object.assign(book, { items: [] }),
      apply: ({ items }: Book) => items.push(++count),
      snapshot: ({ items }: Book) => toBytes({ items, count }),
      restore(bytes: Uint8Array) {
        const saved = fromBytes(bytes);
        count = saved.count;
        return new Book(saved.items);
      },
    };
  },
} satisfies Record<string, () => Partial<typeof BASE>>;

let loads = 0;

const CELLS = ['raft', 'paxos'].flatMap((engine) =>
  Object.entries(MODULES).map(([name, load]) => ({ engine, name, load })),
);

it.each(CELLS)('applies each command once after clean stops: $engine, $name', async ({ engine, load }) => {
  const main = async () => {
    const system = await createSystem();
    const meta = { url: `${import.meta.url}?${loads++}` };
    const machine = { ...BASE, ...load() };
    const options = { nodes: replicas(['a'], 'main'), storage: { directory: '/data', create: true } };
    return engine === 'raft'
      ? await raft.start(system, { ...options, machine: raft.defineRaft(meta, 'Book', machine) })
      : await paxos.start(system, { ...options, machine: paxos.definePaxos(meta, 'Book', machine) });
  };
  let found: unknown;
  await simulateProcesses({ processes: { a: main } }, async (world) => {
    await allUp(world);
    for (const item of [1, 2, 3]) {
      await world.call('a', (handle) => handle.propose(item));
      await world.upgrade('a', main);
    }
    found = await world.call('a', (handle) => handle.read(undefined));
  });
  expect(found).toEqual([1, 2, 3]);
});
