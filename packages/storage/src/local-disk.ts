import { mkdir, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import type { Disk } from '@troupe/actors/host';
import { isFull } from './lmdb/disk-errors.ts';
import { openVolume } from './lmdb/open-volume.ts';
import { volumesIn } from './lmdb/place.ts';
import { openTable } from './lmdb/table.ts';
import { lockPath } from './path-lock.ts';
import { syncDirectory } from './sync-path.ts';
import { fileFailure } from './volume-errors.ts';

const MISSING: ReadonlySet<unknown> = new Set(['ENOENT', 'ENOTDIR']);
/** Errors that mean that this process may not sync a directory, or that its file system cannot. */
const NOT_SYNCABLE: ReadonlySet<unknown> = new Set(['EACCES', 'EPERM', 'EINVAL', 'ENOTSUP', 'EROFS']);

/**
 * The machine's real disk. Its volumes and tables are stored in LMDB, which is loaded when the first one is opened.
 *
 * @example
 * await localDisk.makeDirectory('data');
 * await localDisk.writeFile('data/id', 'n1');
 * await localDisk.syncDirectory('data');
 */
export const localDisk: Disk = {
  resolve: (path) => resolve(path),
  exists: (path) => attempt('read', path, async () => (await ignoring(MISSING, stat(path))) !== undefined),
  list: (path) => attempt('list', path, async () => ((await ignoring(MISSING, readdir(path))) ?? []).sort()),
  readFile: (path) => attempt('read', path, () => ignoring(MISSING, readFile(path))),
  writeFile: (path, data) => attempt('write', path, () => writeFile(path, data, { flush: true })),
  makeDirectory: (path) => attempt('create', path, () => makeDirectory(resolve(path))),
  rename: (from, to) => attempt('rename', from, () => rename(from, to)),
  remove: (path) => attempt('remove', path, () => ignoring(MISSING, rm(path, { recursive: true, force: true }))),
  syncDirectory: (path) => attempt('sync', path, () => syncDirectory(path)),
  volumesIn: (path) => attempt('list', path, async () => [...volumesIn(path)].sort()),
  openVolume,
  openTable,
  lock: lockPath,
};

/** Syncs every ancestor, because an earlier call may have been killed between creating a directory and syncing it. */
async function makeDirectory(path: string): Promise<void> {
  const first = await mkdir(path, { recursive: true });
  for (let child = path; child !== dirname(child); child = dirname(child)) {
    const synced = syncDirectory(dirname(child));
    const isNew = first !== undefined && child.length >= first.length;
    await (isNew ? synced : ignoring(NOT_SYNCABLE, synced));
  }
}

async function attempt<T>(action: string, path: string, operation: () => Promise<T>): Promise<T> {
  try {
    return await operation();
  } catch (error) {
    throw fileFailure(action, path, error, isFull(error));
  }
}

async function ignoring<T>(codes: ReadonlySet<unknown>, operation: Promise<T>): Promise<T | undefined> {
  try {
    return await operation;
  } catch (error) {
    if (codes.has((error as NodeJS.ErrnoException).code)) return undefined;
    throw error;
  }
}
