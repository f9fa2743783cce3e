import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { testDirectory } from '@troupe/test/directories';
import { expect, it } from 'vitest';
import { openTable } from './table.ts';

const COUNT = 12_000;
const CORRUPT = expect.objectContaining({ code: 'TROUPE_STORAGE_CORRUPT' });
const keyOf = (index: number) => Buffer.from(`key-${String(index).padStart(6, '0')}`);
/** Every hundredth value has pages of its own. */
const rowOf = (index: number) => Buffer.alloc(index % 100 === 0 ? 6_000 : 400, String(index));
const indexes = (from: number, to: number) => Array.from({ length: to - from }, (_, index) => from + index);

async function largeTable() {
  const options = { path: testDirectory(), owner: 'test', validate: 'on-use' } as const;
  const table = await openTable(options);
  await table.commit(indexes(0, COUNT).map((index) => [keyOf(index), rowOf(index)]));
  await table.close();
  return options;
}

it('reads and writes as a sorted map does, while it validates the pages', async () => {
  const options = await largeTable();
  const model = new Set(indexes(0, COUNT));
  for (let round = 0; round < 4; round++) {
    const table = await openTable(options);
    for (let step = 1; step <= 40; step++) {
      const from = (step * 7_919 + round * 1_009) % COUNT;
      const [to, limit, reverse] = [from + ((step * 613) % 1_500), 1 + ((step * 211) % 900), step % 2 === 0];
      const expected = indexes(from, to).filter((index) => model.has(index));
      const found = table.keys(keyOf(from), keyOf(to), limit, reverse);
      expect(found.join()).toBe((reverse ? expected.reverse() : expected).slice(0, limit).map(keyOf).join());
      const deleted = indexes(to, to + 60);
      await table.commit(deleted.map((index) => [keyOf(index), undefined]));
      for (const index of deleted) model.delete(index);
      expect(table.get(keyOf(from))?.equals(rowOf(from)) ?? false).toBe(model.has(from));
    }
    expect(table.keys(Buffer.of(0), Buffer.of(255), COUNT, round % 2 === 0).length).toBe(model.size);
    await table.close();
  }
});

it.each<[string, number, (file: Buffer, at: number) => unknown]>([
  ['a changed value', 6_001, (file, at) => file.fill(0, at + 40, at + 41)],
  ['a changed key that is still in order', 6_009, (file, at) => file.write(':', at + 9)],
  ['the same for a large value', 6_000, (file, at) => file.write('/', at + 9)],
  ['a size beyond the file', 6_001, (file, at) => file.writeUInt32LE(2 ** 31, at - 9)],
  ['a page of zeros', 6_001, (file, at) => file.fill(0, at - (at % 4_096), at - (at % 4_096) + 4_096)],
])('reports %s on first use, and serves the rest', async (_, index, damage) => {
  const options = await largeTable();
  const path = join(options.path, 'data.mdb');
  const file = readFileSync(path);
  for (let at = file.indexOf(keyOf(index)); at >= 0; at = file.indexOf(keyOf(index), at + 1)) damage(file, at);
  writeFileSync(path, file);
  const table = await openTable(options);
  expect(() => table.get(keyOf(index))).toThrow(CORRUPT);
  expect(() => table.keys(keyOf(5_000), keyOf(7_000), COUNT, true)).toThrow(CORRUPT);
  await expect(table.commit([[keyOf(index), undefined]])).rejects.toThrow(CORRUPT);
  await table.commit([[keyOf(1), rowOf(2)]]);
  expect([table.get(keyOf(1)), table.get(keyOf(COUNT - 1))]).toEqual([rowOf(2), rowOf(COUNT - 1)]);
  await table.close();
  await expect(openTable({ ...options, validate: 'on-open' })).rejects.toThrow(CORRUPT);
});

/** Each selects a page to damage, given the indexes of its keys, and returns a key whose deletion could reach it. */
it.each<[string, (isBranch: boolean, found: number[]) => number | undefined]>([
  ['a leaf beyond the next one', (isBranch, found) => (!isBranch && found.includes(6_001) ? 6_019 : undefined)],
  [
    'the next branch page',
    (isBranch, found) =>
      isBranch && found.length > 50 && found.some((each) => each > 6_000 && each < 6_020)
        ? Math.min(...found) - 400
        : undefined,
  ],
])('rejects a deletion that could rebalance with damage in %s', async (_, select) => {
  const options = await largeTable();
  const path = join(options.path, 'data.mdb');
  const file = readFileSync(path);
  const pageBytes = file.readUInt32LE(48);
  let deleted: number | undefined;
  for (let at = 0; deleted === undefined && at < file.length; at += pageBytes) {
    const page = file.subarray(at, at + pageBytes);
    const found = Array.from(page.toString('latin1').matchAll(/key-(\d{6})/g), ([, index]) => Number(index));
    deleted = select(page.readUInt16LE(18) === 1, found);
    if (deleted !== undefined) page.fill(0);
  }
  expect(deleted).toBeDefined();
  writeFileSync(path, file);
  const table = await openTable(options);
  await expect(table.commit([[keyOf(deleted as number), undefined]])).rejects.toThrow(CORRUPT);
  await table.commit([[keyOf(1), undefined]]);
  await table.close();
});
