import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { afterEach, expect, it, vi } from 'vitest';
import type { Value } from '../../index.ts';
import { ReadTable, type TableRecord, TableWriter } from './read-table.ts';

afterEach(() => vi.restoreAllMocks());

/** All keys have the same hash. */
const HASH = 2 ** 32 - 1;

function read(table: ReadTable, key: string, epoch = 0): TableRecord | undefined {
  const record = {} as TableRecord;
  return table.read(key, HASH, epoch, true, record) ? record : undefined;
}

it('returns keys and values exactly', () => {
  const table = new TableWriter(2 ** 16);
  const keys = ['', 'a', 'ab', '\ud800', '\ud801', '名前', '\0'];
  const values: (Value | null)[] = ['', 'ascii', 'größe', '\udc00😀', new Uint8Array([0, 255]), new Uint8Array(), null];
  for (const [n, key] of keys.entries()) table.set(key, HASH, [2 ** 52 + n, 1, values[n] ?? null], 0);
  expect(keys.map((key) => read(table, key)?.value)).toStrictEqual(values);
  expect(read(table, 'a')?.stamp).toBe(2 ** 52 + 1);
  expect(read(table, 'b')).toBeUndefined();
});

it.each([
  ['ASCII', 4_094, (length: number) => 'x'.repeat(length)],
  ['other text', 2_047, (length: number) => 'é'.repeat(length)],
  ['bytes', 4_094, (length: number) => new Uint8Array(length)],
])('hides a key whose value has grown too large: %s', (_, lengthMax, valueOfLength) => {
  const table = new TableWriter(2 ** 16);
  table.set('k', HASH, [1, 1, valueOfLength(lengthMax)], 0);
  expect(read(table, 'k')?.value).toEqual(valueOfLength(lengthMax));
  table.set('k', HASH, [2, 1, valueOfLength(lengthMax + 1)], 0);
  expect(read(table, 'k')).toBeUndefined();
});

it('answers only at its epoch, and never after it was closed', () => {
  const table = new TableWriter(512);
  table.clear(3);
  table.set('k', HASH, null, 0);
  expect([2, 3, 4].map((epoch) => read(table, 'k', epoch)?.value)).toEqual([undefined, null, undefined]);
  new ReadTable(table.buffer).close();
  table.clear(3);
  table.set('k', HASH, null, 0);
  expect(read(table, 'k', 3)).toBeUndefined();
});

it('keeps the previous record if the writer stops in mid-write, and misses if it stops while clearing', () => {
  const table = new TableWriter(512);
  table.set('k', HASH, [1, 1, 'old'], 0);
  vi.spyOn(Atomics, 'store').mockImplementation(() => {
    throw new Error('terminated');
  });
  expect(() => table.set('k', HASH, [2, 1, 'new'], 0)).toThrow('terminated');
  expect(read(table, 'k')).toMatchObject({ stamp: 1, value: 'old' });
  expect(() => table.clear(0)).toThrow('terminated');
  expect(read(table, 'k')).toBeUndefined();
});

it('returns no torn or older record while another thread writes, or after that thread is terminated', async () => {
  const worker = new Worker(new URL('./writer.fixture.ts', import.meta.url), { workerData: HASH });
  const table = new ReadTable((await once(worker, 'message'))[0]);
  const wrong: TableRecord[] = [];
  let newest = 0;
  const check = (): void => {
    const record = read(table, 'k');
    if (record === undefined) return;
    if (record.stamp < newest || record.value !== `${record.stamp} `.repeat(record.stamp % 5)) wrong.push(record);
    newest = record.stamp;
  };
  while (newest < 200_000) check();
  await worker.terminate();
  check();
  expect(wrong).toEqual([]);
});
