import { copyValue } from '@troupe/protocol/internal';
import { expect, it } from 'vitest';
import { ReadView } from './read-view.ts';

function create() {
  const row = { id: 1, due: new Date(5), bytes: Uint8Array.of(2, 1) };
  return { row, list: [row], map: new Map([[row, row]]), set: new Set([row]), frozen: Object.freeze({ row }) };
}
type Read = (state: ReturnType<typeof create>) => unknown;
const through = (read: Read, state = create()) => read(new ReadView('read').of(state) as never);

it.each<Read>([
  (state) => state,
  ({ list, row, frozen }) => [list.indexOf(row), frozen.row === row, list.concat(list), JSON.stringify(list)],
  ({ map, set, row }) => [map.get(row), map.size, set.has(row), map instanceof Map, new Map(map)],
  ({ set, list }) => [set.union(new Set(list)), new Set(list).isSubsetOf(set)],
])('gives the same result as the state: %s', (read) => {
  expect(copyValue(through(read))).toStrictEqual(read(create()));
});

it.each<Read>([
  ({ list }) => list.pop(),
  ({ map }) => map.clear(),
  ({ map }) => map.forEach((row) => void row.id++),
  ({ set, row }) => set.delete(row),
  ({ set }) => [...set].map((row) => row.id++),
  ({ frozen }) => Object.values(frozen).map((row) => Object.assign(row, { id: 2 })),
])('rejects a change: %s', (read) => {
  const state = create();
  expect(() => through(read, state)).toThrow('tried to change the state');
  expect(state).toStrictEqual(create());
});

it('keeps dates and bytes as they were', () => {
  const state = create();
  through(({ row }) => [row.due.setTime(0), row.bytes.sort()], state);
  expect(state).toStrictEqual(create());
});
