/** Simulates other platforms by changing `process.platform` and observing the file system calls. */

import { spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { testDirectory } from '@troupe/test/directories';
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { compactVolume } from './lmdb/compact.ts';
import { isFull } from './lmdb/disk-errors.ts';
import type { LmdbVolume } from './lmdb/lmdb-volume.ts';
import { openVolume } from './lmdb/open-volume.ts';
import { localDisk } from './local-disk.ts';

const disk = vi.hoisted(() => ({
  flushed: [] as string[],
  failure: null as Error | null,
  busyRenames: 0,
  whileBusy: async () => {},
}));

vi.mock('node:fs', async (original) => {
  const fs = await original<typeof import('node:fs')>();
  const fdatasync = (file: number, done: (error: Error | null) => void): void =>
    fs.fdatasync(file, (error) => {
      disk.flushed.push('journal');
      done(error ?? disk.failure);
    });
  return { ...fs, fdatasync };
});

vi.mock('node:fs/promises', async (original) => {
  const fs = await original<typeof import('node:fs/promises')>();
  const open = async (path: string, flags: string) => {
    const handle = await fs.open(path, flags);
    const sync = handle.sync.bind(handle);
    handle.sync = async () => {
      if (process.platform === 'win32' && flags === 'r') throw Object.assign(new Error('fsync'), { code: 'EPERM' });
      if (disk.failure !== null) throw disk.failure;
      await sync();
      disk.flushed.push(basename(path));
    };
    return handle;
  };
  const rename = async (from: string, to: string): Promise<void> => {
    if (disk.busyRenames-- > 0) {
      await disk.whileBusy();
      throw Object.assign(new Error('rename'), { code: 'EPERM' });
    }
    await fs.rename(from, to);
  };
  return { ...fs, open, rename };
});

// The lmdb package must select its addon for the real platform.
beforeAll(() => import('lmdb').then(() => {}));

async function openOn(platform: string) {
  const real = process.platform;
  const folder = testDirectory();
  Object.defineProperty(process, 'platform', { value: platform });
  onTestFinished(() => {
    Object.defineProperty(process, 'platform', { value: real });
    disk.failure = null;
    disk.whileBusy = async () => {};
  });
  const path = join(folder, 'n1');
  mkdirSync(path);
  const volume = (await openVolume({ path, owner: 'n1', create: true })) as LmdbVolume;
  const store = volume.open('log', { create: true });
  /** Appends an entry and returns the files that were flushed before the sync resolved. */
  const append = async (): Promise<string[]> => {
    disk.flushed = [];
    store.write({ append: { from: store.lastIndex + 1, entries: [Buffer.from('entry')] } });
    await store.sync();
    return [...disk.flushed];
  };
  return { path, volume, append };
}

it.each([
  ['linux', [], []],
  ['darwin', ['data.mdb'], ['journal']],
  ['win32', ['data.mdb'], ['journal']],
])('on %s, explicitly flushes %j after a commit and %j after an append', async (platform, commit, journal) => {
  const { path, volume, append } = await openOn(platform);
  expect(await append()).toEqual(commit);
  await volume.prepare();
  expect(await append()).toEqual(journal);
  await volume.close();
  const reopened = await openVolume({ path, owner: 'n1' });
  expect(reopened.open('log').lastIndex).toBe(2);
  await reopened.close();
});

it.each([
  ['win32', true],
  ['linux', false],
])('on %s, a rename of a file that is briefly in use succeeds: %s', async (platform, isMoved) => {
  const { path, volume } = await openOn(platform);
  await volume.close();
  disk.busyRenames = 3;
  await localDisk.rename(path, `${path}-moved`).catch(() => {});
  disk.busyRenames = 0;
  expect(await localDisk.exists(`${path}-moved`)).toBe(isMoved);
});

it.each([
  ['a virus scanner', undefined, 1],
  ['a process that writes', 'TROUPE_STORAGE_LOCKED', 2],
])('on Windows, a compaction loses nothing while %s has the file open', async (_user, code, lastIndex) => {
  const { path, volume, append } = await openOn('win32');
  await append();
  await volume.close();
  const program = `import { openVolume } from '${new URL('./index.ts', import.meta.url)}';
    const volume = await openVolume(${JSON.stringify({ path, owner: 'n1' })});
    const store = volume.open('log');
    store.write({ append: { from: 2, entries: [Buffer.from('late')] } });
    await store.sync();
    await volume.close();`;
  disk.busyRenames = 1;
  if (code) disk.whileBusy = async () => void spawnSync(process.execPath, ['--input-type=module', '--eval', program]);
  expect((await compactVolume(path).catch((error) => error)).code).toBe(code);
  const reopened = await openVolume({ path, owner: 'n1' });
  expect(reopened.open('log').lastIndex).toBe(lastIndex);
  await reopened.close();
});

it.each([
  ['linux', [28, 122]],
  ['darwin', [28, 69]],
  ['win32', [112]],
])('on %s, the error numbers %j mean a full disk', async (platform, full) => {
  await (await openOn(platform)).volume.close();
  expect([5, 28, 69, 112, 122].filter((code) => isFull({ code }))).toEqual(full);
});

it.each(['commit', 'append'])('does not acknowledge a write if the flush after the %s fails', async (kind) => {
  const { volume, append } = await openOn('darwin');
  if (kind === 'append') await volume.prepare();
  disk.failure = Object.assign(new Error('flush failed'), { code: 'EIO' });
  await expect(append()).rejects.toMatchObject({ code: 'TROUPE_STORAGE_FAILED' });
  await volume.close();
});

it.each([
  ['--disallow-code-generation-from-strings'],
  ['--no-addons'],
  ['--permission', '--allow-fs-read=*', '--allow-fs-write=*', '--allow-addons'],
])('names %s, not the disk, as the reason why a volume cannot be created', (...flags) => {
  const folder = testDirectory();
  const options = JSON.stringify({ path: join(folder, 'n1'), owner: 'n1', create: true });
  const program = `import { openVolume } from '${new URL('./index.ts', import.meta.url)}';
    await openVolume(${options}).catch((error) => console.log(error.code, error.message));`;
  const { stdout } = spawnSync(process.execPath, [...flags, '--input-type=module', '--eval', program], {
    encoding: 'utf8',
  });
  expect(stdout).toContain('TROUPE_STORAGE_FAILED');
  expect(stdout).toContain(`without ${flags[0]}`);
  expect(stdout).not.toContain('the disk');
});
