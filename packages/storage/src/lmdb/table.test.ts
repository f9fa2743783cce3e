import { mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { openVolume } from './open-volume.ts';
import { openTable } from './table.ts';

const root = mkdtempSync(join(tmpdir(), 'troupe-table-'));
afterAll(() => rmSync(root, { recursive: true }));
const bytes = (text: string) => Buffer.from(text);
const codeOf = (work: Promise<unknown>) => work.then(String, (error) => error.code);

async function filled(name: string) {
  const options = { path: join(root, name), owner: 'test' };
  const table = await openTable(options);
  await table.commit(['c', 'a', 'b', 'd'].map((key) => [bytes(key), bytes(`value of ${key}`)]));
  await table.commit([[bytes('b'), undefined]]);
  await table.close();
  return options;
}

it('keeps committed rows in key order after it is reopened', async () => {
  const table = await openTable(await filled('rows'));
  expect(table.get(bytes('b'))).toBeUndefined();
  expect(table.range(bytes('a'), bytes('d'), 10).map((row) => row.join('='))).toEqual(['a=value of a', 'c=value of c']);
  expect(table.range(bytes(''), bytes('z'), 1)).toHaveLength(1);
  expect(await codeOf(table.commit([[Buffer.alloc(2_000), bytes('')]]))).toBe('TROUPE_STORAGE_BATCH');
  await table.close();
  expect(await codeOf(table.commit([[bytes('a'), undefined]]))).toBe('TROUPE_STORAGE_CLOSED');
});

it('fences off the commits of an earlier handle', async () => {
  const options = await filled('fenced');
  const [old, current] = [await openTable(options), await openTable(options)];
  expect(await codeOf(old.commit([[bytes('a'), undefined]]))).toBe('TROUPE_STORAGE_REVOKED');
  expect(String(current.get(bytes('a')))).toBe('value of a');
  await Promise.all([old.close(), current.close()]);
});

it('rejects damaged files, another owner and a volume', async () => {
  const options = await filled('damaged');
  expect(await codeOf(openTable({ ...options, owner: 'other' }))).toBe('TROUPE_STORAGE_OWNER');
  const file = join(options.path, 'data.mdb');
  writeFileSync(file, readFileSync(file, 'latin1').replaceAll('value of a', 'value of x'), 'latin1');
  expect(await codeOf(openTable(options))).toBe('TROUPE_STORAGE_CORRUPT');
  truncateSync(file, 8_192);
  expect(await codeOf(openTable(options))).toBe('TROUPE_STORAGE_TRUNCATED');
  const volume = { path: join(root, 'volume'), owner: 'test' };
  await (await openVolume({ ...volume, create: true })).close();
  expect(await codeOf(openTable(volume))).toBe('TROUPE_STORAGE_OWNER');
});
