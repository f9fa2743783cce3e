/**
 * Opens an LMDB volume in three steps:
 *
 * 1. Validate every page and record incrementally, while a read transaction keeps LMDB from reusing those pages.
 * 2. Under LMDB's writer lock, check that no other process has the volume open and that nothing was committed since
 * step 1, then increment the epoch. This fences off the transactions of any earlier opening in this process, including
 * one left in flight by a terminated thread.
 * 3. Take over the earlier opening's journal and replay it into LMDB.
 */

import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { resolve } from 'node:path';
import { isTroupeError } from '@troupe/protocol';
import { storageError } from '../errors.ts';
import { removeJournals } from '../journal/journal.ts';
import type { Volume, VolumeOptions } from '../store.ts';
import { syncAncestors } from '../sync-path.ts';
import { foreignOwner, locked } from '../volume-errors.ts';
import { Commits } from './commits.ts';
import { backUp, makeVolume } from './copy-volume.ts';
import { diskError } from './disk-errors.ts';
import { Environment, lockFile } from './environment.ts';
import { runIncrementally, runSynchronously } from './incremental.ts';
import { LmdbVolume } from './lmdb-volume.ts';
import type { ReadContent } from './log-state.ts';
import { dataFile, newestTransaction, type ReadVolume, readerOf, readVolume, rewriteMetaPages } from './read-volume.ts';
import { FENCE_KEY, fenceRecord } from './record.ts';
import { assertNotStale, recover } from './recover.ts';

/**
 * Incremental validations to try while an earlier opening keeps committing. After that, validate under the writer lock.
 */
const VALIDATIONS_MAX = 3;

/** The volumes open in this thread, by path. */
const volumes = new Map<string, LmdbVolume>();

/**
 * Opens an existing volume, or creates one if `create` is set. Opening validates all stored data. If the volume is
 * already open in this process, the older handle is revoked.
 *
 * @throws TROUPE_STORAGE_MISSING if there is no volume and `create` is not set.
 * @throws TROUPE_STORAGE_EXISTS if `create` is set and `path` is a file or a non-empty directory.
 * @throws TROUPE_STORAGE_OWNER if the volume has another owner.
 * @throws TROUPE_STORAGE_LOCKED if another process has the volume open.
 * @throws TROUPE_STORAGE_VERSION, TROUPE_STORAGE_CORRUPT or TROUPE_STORAGE_TRUNCATED if the data cannot be read.
 * @throws TROUPE_STORAGE_FULL or TROUPE_STORAGE_FAILED if the disk is full or fails.
 * @throws TROUPE_STORAGE_REVOKED if a concurrent call took over the volume.
 * @example
 * const volume = await openVolume({ path: 'data/n1', owner: 'cluster-7/n1', create: true });
 * const log = volume.open('log', { create: true });
 * log.write({ append: { from: 1, entries: [Buffer.from('hello')] } });
 * await log.sync();
 * await volume.close();
 */
export async function openVolume(options: VolumeOptions): Promise<Volume> {
  const path = resolve(options.path);
  const created = existsSync(path) ? [dataFile(path), lockFile(path)] : [path];
  if (options.create === true) await makeVolume(path, options.owner);
  // Validate the file before LMDB opens it, because LMDB would initialize an empty file as a new database.
  newestTransaction(path);
  let environment: Environment | undefined;
  try {
    await syncAncestors(path);
    environment = await Environment.open(path);
    const read = readerOf(environment, path);
    const { owner } = options;
    const { epoch, ...found } = await claim(environment, path, owner, read);
    await environment.flushCommits();
    const commits = new Commits({ path, owner, environment, epoch });
    const stores = await recover(path, commits, found, read);
    removeJournals(path, epoch);
    const copy = backUp.bind(undefined, environment, path, owner);
    const forget = (): void => {
      if (volumes.get(path) === volume) volumes.delete(path);
    };
    const volume = new LmdbVolume({ path, owner, environment, commits, read, stores, copy, forget });
    const former = volumes.get(path);
    volumes.set(path, volume);
    await former?.abandon();
    return volume;
  } catch (error) {
    const refusal = await diskError(error, path);
    await environment?.close();
    // Remove the unused new volume so that a retry can create it. A directory that existed before stays.
    if (options.create === true && isTroupeError(refusal, 'TROUPE_STORAGE_FULL'))
      for (const each of created) await rm(each, { recursive: true }).catch(() => {});
    throw refusal;
  }
}

/** Validates the volume, stores a new epoch, and returns the contents. */
async function claim(
  environment: Environment,
  path: string,
  owner: string,
  read: ReadContent,
): Promise<Pick<ReadVolume, 'stores' | 'journal' | 'epoch'>> {
  if (!environment.lockProcessId()) throw locked(path, process.pid, 'another container');
  for (let reading = 1; ; reading++) {
    assertNoOtherProcess(environment, path);
    const seen = await environment.pinned(() => runIncrementally(readVolume(path, read)));
    environment.takeReaderSlot();
    let claimed: ReadVolume | undefined;
    await environment.transact((put) => {
      assertNoOtherProcess(environment, path);
      if (seen.transaction === newestTransaction(path)) claimed = seen;
      else if (reading === VALIDATIONS_MAX) claimed = runSynchronously(readVolume(path, read));
      else return;
      if (claimed.owner !== owner) throw foreignOwner(path, owner, claimed.owner);
      assertNotStale(path, claimed.epoch);
      rewriteMetaPages(path);
      put(FENCE_KEY, fenceRecord(claimed.epoch + 1));
    });
    if (claimed !== undefined) return { ...claimed, epoch: claimed.epoch + 1 };
  }
}

export function assertNoOtherProcess(environment: Environment, path: string): void {
  const other = environment.readingProcesses().find((id) => id !== process.pid);
  if (other !== undefined) throw locked(path, other);
  if (environment.isReplaced())
    throw storageError(
      'TROUPE_STORAGE_LOCKED',
      `The files at ${path} were replaced while they were being opened, for example by troupe compact. Try again.`,
      { path },
    );
}
