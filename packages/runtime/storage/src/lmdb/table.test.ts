import { readFileSync, rmSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suiteDirectory } from '@troupe/test/directories';
import { expect, it } from 'vitest';
import { openTable } from './table.ts';

const root = suiteDirectory();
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

it.skipIf(process.platform === 'win32')('opens a table whose lock file links to a missing file', async () => {
  const options = await filled('linked');
  rmSync(join(options.path, 'lock.mdb'));
  symlinkSync(join(root, 'lock'), join(options.path, 'lock.mdb'));
  // The first attempt creates the file, and reports that it has changed.
  const table = await openTable(options).catch(() => openTable(options));
  expect(table.get(bytes('a'))).toEqual(bytes('value of a'));
  await table.close();
});

it('rejects damaged files', async () => {
  const options = await filled('damaged');
  const file = join(options.path, 'data.mdb');
  writeFileSync(file, readFileSync(file, 'latin1').replaceAll('value of a', 'value of x'), 'latin1');
  expect(await codeOf(openTable(options))).toBe('TROUPE_STORAGE_CORRUPT');
  truncateSync(file, 8_192);
  expect(await codeOf(openTable(options))).toBe('TROUPE_STORAGE_TRUNCATED');
});
