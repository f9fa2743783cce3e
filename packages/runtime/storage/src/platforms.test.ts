/** Simulates other platforms by changing `process.platform` and observing the file system calls. */

import { spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { testDirectory } from '@troupe/test/directories';
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { compactVolume } from './lmdb/compact.ts';
import { isFull } from './lmdb/disk-errors.ts';
import { Environment } from './lmdb/environment.ts';
import type { LmdbVolume } from './lmdb/lmdb-volume.ts';
import { openVolume } from './lmdb/open-volume.ts';
import { localDisk } from './local-disk.ts';
import { publishFile } from './publish-file.ts';

const disk = vi.hoisted(() => ({
  flushed: [] as string[],
  failure: null as Error | null,
  busyRenames: 0,
  whileBusy: async () => {},
  linkError: '',
  beforeRename: (_to: string) => {},
}));

vi.mock('node:fs', async (original) => {
  const fs = await original<typeof import('node:fs')>();
  const fdatasync = (file: number, done: (error: Error | null) => void): void =>
    fs.fdatasync(file, (error) => {
      disk.flushed.push('journal');
      done(error ?? disk.failure);
    });
  const linkSync = (from: string, to: string): void => {
    if (disk.linkError) throw Object.assign(new Error('link'), { code: disk.linkError });
    fs.linkSync(from, to);
  };
  const renameSync = (from: string, to: string): void => {
    disk.beforeRename(to);
    fs.renameSync(from, to);
  };
  return { ...fs, fdatasync, linkSync, renameSync };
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
  const mkdir = async (path: string, options: { recursive: true }): Promise<string | undefined> => {
    const first = await fs.mkdir(path, options);
    return first && process.platform === 'win32' ? `\\\\?\\${first}` : first;
  };
  return { ...fs, open, rename, mkdir };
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

it('on win32, creates a volume in new directories, which mkdir reports with a prefix', async () => {
  const { path, volume } = await openOn('win32');
  await volume.close();
  await (await openVolume({ path: join(path, 'new', 'newer', 'n2'), owner: 'n2', create: true })).close();
  expect(await localDisk.volumesIn(join(path, 'new', 'newer'))).toEqual(['n2']);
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

function withoutLinks(code: string): void {
  disk.linkError = code;
  onTestFinished(() => void Object.assign(disk, { linkError: '', beforeRename: () => {} }));
}

it.each(['EPERM', 'ENOTSUP', 'EISDIR'])('stores data on a file system whose links fail with %s', async (code) => {
  withoutLinks(code);
  const { path, volume, append } = await openOn('linux');
  await append();
  await volume.close();
  await compactVolume(path);
  const reopened = await openVolume({ path, owner: 'n1' });
  expect(reopened.open('log').lastIndex).toBe(1);
  await reopened.close();
  expect(readdirSync(path).sort()).toEqual(['data.mdb', 'lock.mdb']);
});

it.each([1, 2])('without links, a file that another call publishes before rename %i is kept', (step) => {
  withoutLinks('EPERM');
  const folder = testDirectory();
  const publish = (name: string): void => {
    writeFileSync(join(folder, name), name);
    publishFile(join(folder, name), join(folder, 'target'));
  };
  let renames = 0;
  disk.beforeRename = () => {
    if (++renames === step) publish('winner');
  };
  expect(() => publish('loser')).toThrow(expect.objectContaining({ code: 'EEXIST' }));
  expect(readdirSync(folder)).toEqual(['target']);
  expect(readFileSync(join(folder, 'target'), 'utf8')).toBe('winner');
});

it('on macOS, concurrent commits stay within the ten semaphores of a process', async () => {
  const { path, volume } = await openOn('darwin');
  await volume.close();
  const volumes = [];
  for (let n = 0; n < 12; n++) volumes.push(await openVolume({ path: `${path}-${n}`, owner: 'n1', create: true }));
  const prototype = Environment.prototype as unknown as { commitNow(...args: unknown[]): Promise<boolean> };
  const { commitNow } = prototype;
  let held = 0;
  const spy = vi.spyOn(prototype, 'commitNow').mockImplementation(async function (this: unknown, ...args) {
    if (held === 10) throw Object.assign(new Error('Invalid argument'), { code: 22 });
    held++;
    return await commitNow.apply(this, args).finally(() => held--);
  });
  onTestFinished(() => spy.mockRestore());
  const stores = volumes.map((each) => each.open('log', { create: true }));
  for (const [n, store] of stores.entries()) store.write({ append: { from: 1, entries: [Buffer.from([n])] } });
  await Promise.all(stores.map((store) => store.sync()));
  for (const each of volumes) await each.close();
  const reopened = await openVolume({ path: `${path}-11`, owner: 'n1' });
  expect([...(reopened.open('log').entries(1, 2)[0] ?? [])]).toEqual([11]);
  await reopened.close();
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
