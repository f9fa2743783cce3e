import { spawnSync } from 'node:child_process';
import { chmodSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { openTable } from '@troupe/storage';
import { testDirectory } from '@troupe/test/directories';
import { expect, test } from 'vitest';
import { MAIN, troupe } from './troupe.fixture.ts';

const OWNER = 'test';
const KEYS = Array.from({ length: 200 }, (_, index) => Uint8Array.of(index));
const KEPT = KEYS.filter((_, index) => index % 20 === 0);
const rowOf = (key: Uint8Array) => [Buffer.from(key), Buffer.alloc(10_000, key)] as const;

/** Creates a table that has held 2 MB, and now holds a twentieth of that. */
async function emptiedTable(path: string): Promise<string> {
  const table = await openTable({ path, owner: OWNER });
  await table.commit(KEYS.map(rowOf));
  await table.commit(KEYS.filter((key) => !KEPT.includes(key)).map((key) => [key, undefined]));
  await table.close();
  return path;
}

async function expectWhole(path: string): Promise<void> {
  const table = await openTable({ path, owner: OWNER });
  const rows = table.range(Uint8Array.of(0), Uint8Array.of(255), 1_000);
  expect(Buffer.concat(rows.flat()).equals(Buffer.concat(KEPT.flatMap(rowOf)))).toBe(true);
  await table.close();
}

test('shrinks stopped stores, and leaves those that are in use or damaged unchanged', async () => {
  const root = testDirectory();
  const damaged = join(await emptiedTable(join(root, 'damaged')), 'data.mdb');
  writeFileSync(damaged, readFileSync(damaged).subarray(0, 9_000));
  const running = await openTable({ path: join(root, 'running'), owner: OWNER });
  const path = await emptiedTable(join(root, 'stopped/n1'));
  chmodSync(join(path, 'data.mdb'), 0o600);
  const { mode } = statSync(join(path, 'data.mdb'));
  const { code, stdout } = await troupe(['compact', root, '--json']);
  await running.commit([rowOf(Uint8Array.of(1))]);
  await running.close();
  const { ok, stores } = JSON.parse(stdout);
  expect([code, ok]).toEqual([1, false]);
  expect(stores).toMatchObject([
    { error: { code: 'TROUPE_STORAGE_TRUNCATED' } },
    { error: { code: 'TROUPE_STORAGE_LOCKED' } },
    { path },
  ]);
  expect(stores[2].after).toBeLessThan(stores[2].before / 5);
  expect([statSync(damaged).size, statSync(join(path, 'data.mdb')).mode]).toEqual([9_000, mode]);
  await expectWhole(path);
});

test('rejects a directory without a store', async () => {
  expect(await troupe(['compact', testDirectory()])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('no store'),
  });
});

test('keeps the journaled commits of a killed process', async () => {
  const path = testDirectory();
  const program = `import { openTable } from '@troupe/storage';
    const table = await openTable(${JSON.stringify({ path, owner: OWNER })});
    for (let count = 1; count <= 50; count++) await table.commit([[Uint8Array.of(1), Uint8Array.of(count)]]);
    process.kill(process.pid, 'SIGKILL');`;
  spawnSync(process.execPath, ['--input-type=module', '--eval', program], { cwd: import.meta.dirname });
  expect(readdirSync(path).length).toBeGreaterThan(2);
  expect(await troupe(['compact', path])).toMatchObject({ code: 0 });
  expect(readdirSync(path).sort()).toEqual(['data.mdb', 'lock.mdb']);
  const table = await openTable({ path, owner: OWNER });
  expect(table.get(Uint8Array.of(1))).toEqual(Buffer.of(50));
  await table.close();
});

test.each(['data.mdb', 'lock.mdb'])('loses nothing if it is killed before it replaces %s', async (file) => {
  const path = await emptiedTable(testDirectory());
  const killer = `import fs from 'node:fs/promises';
    import { syncBuiltinESMExports } from 'node:module';
    const { rename } = fs;
    fs.rename = (from, to) => (to.endsWith('${file}') ? process.kill(process.pid, 'SIGKILL') : rename(from, to));
    syncBuiltinESMExports();`;
  spawnSync(process.execPath, [
    '--import',
    `data:text/javascript,${encodeURIComponent(killer)}`,
    MAIN,
    'compact',
    path,
  ]);
  expect(readdirSync(path)).toHaveLength(3);
  await expectWhole(path);
  expect(await troupe(['compact', path])).toMatchObject({ code: 0, stdout: expect.stringContaining('MB to') });
  expect(readdirSync(path)).toHaveLength(2);
  await expectWhole(path);
});
