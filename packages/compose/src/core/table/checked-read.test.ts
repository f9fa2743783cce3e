import { isDeepStrictEqual } from 'node:util';
import { registerClass } from '@troupe/protocol';
import { expect, it } from 'vitest';
import { checkedRead } from './checked-read.ts';

let decodes = 0;
class Basket {
  prices: number[];
  cached: number | undefined;
  constructor(prices: number[], cached?: number) {
    this.prices = prices;
    this.cached = cached;
  }
  get total() {
    this.cached ??= this.prices.reduce((sum, price) => sum + price, 0);
    return this.cached;
  }
}
registerClass('checked-read/Basket', Basket, {
  encode: ({ prices, cached }) => ({ prices, cached }),
  decode({ prices, cached }) {
    decodes++;
    return new Basket(prices, cached);
  },
});

function create() {
  const row = { id: 1, due: new Date(5), bytes: Uint8Array.of(2, 1), basket: new Basket([2, 3]) };
  return { row, list: [row], map: new Map([[row, row]]), set: new Set([row]), roles: [new Set([1]), new Set([2])] };
}
type Read = (state: ReturnType<typeof create>) => unknown;

function tableOf<T>(data: T) {
  const state = { format: 2, data, runs: new Map() };
  return { state, read: (read: (data: T) => unknown) => checkedRead(state, 'read', () => read(state.data)) };
}

it('gives a read the objects of the state, without a copy', () => {
  const data = create();
  const { state, read } = tableOf(data);
  const before = decodes;
  expect(read(({ roles }) => isDeepStrictEqual(roles[0], roles[1]))).toBe(false);
  expect(read(({ roles }) => isDeepStrictEqual(roles[0], new Set([1])))).toBe(true);
  expect(read(({ row }) => row.basket)).toBe(data.row.basket);
  expect(state.data).toBe(data);
  expect(decodes).toBe(before);
});

it.each<Read>([
  ({ list }) => list.pop(),
  ({ roles }) => roles.reverse(),
  ({ map }) => map.clear(),
  ({ map }) => map.forEach((row) => void row.id++),
  ({ set, row }) => set.delete(row),
  ({ row }) => Object.assign(row, { callback: () => {} }),
  ({ row }) => {
    row.id++;
    throw new Error('After the change.');
  },
])('rejects and undoes a change: %s', (change) => {
  const { state, read } = tableOf(create());
  expect(() => read(change)).toThrow("The read 'read' tried to change the state");
  expect(state.data).toStrictEqual(create());
  expect(state.data.map.get(state.data.row)).toBe(state.data.list[0]);
});

it('undoes changes of dates, bytes and instances, and returns the result', () => {
  const { state, read } = tableOf(create());
  expect(read(({ row }) => [row.due.setTime(0), row.bytes.sort()[0], row.basket.total])).toEqual([0, 1, 5]);
  expect(state.data).toStrictEqual(create());
});

const rows = (length: number) => Array.from({ length }, (_, id) => ({ id, text: `${id}`.padEnd(1_000) }));

it('checks every read of a handler that has changed the state', () => {
  const { state, read } = tableOf(rows(300));
  for (let count = 0; count < 10; count++) expect(() => read((all) => all.pop())).toThrow('tried to change');
  expect(state.data).toHaveLength(300);
});

it('reports a change of a large state, and accepts a read that makes none', () => {
  expect(tableOf(rows(3_000)).read((all) => all[7]?.id)).toBe(7);
  expect(() => tableOf(rows(3_000)).read((all) => all.reverse())).toThrow('changed the state of a member');
});

it('runs a read on a state that cannot be stored', () => {
  expect(tableOf({ cache: new WeakMap(), count: 3 }).read(({ count }) => count)).toBe(3);
});
