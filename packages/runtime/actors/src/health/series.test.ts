import { expect, it } from 'vitest';
import { LABEL_SETS_MAX, SeriesTable } from './series.ts';

it('a full metric replaces series without holders, and otherwise does not grow', () => {
  const table = new SeriesTable();
  const acquire = (name: number) => table.acquire('metric', { name: String(name) });
  const names = () => table.read().map(({ labels }) => Number(labels['name']));
  const all = Array.from({ length: LABEL_SETS_MAX }, (_, name) => acquire(name));
  for (const series of all.slice(5, 6)) series.holders--;
  acquire(-1);
  expect(names()).toEqual([...all.keys(), -1].filter((name) => name !== 5));
  for (const name of [-2, -3, -4]) acquire(name);
  expect(names()).toHaveLength(LABEL_SETS_MAX + 1);
  expect(acquire(0)).toBe(all[0]);
});
