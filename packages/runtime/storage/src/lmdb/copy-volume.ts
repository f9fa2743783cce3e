/** Creates volumes: empty ones, backups and restored copies. Each appears at its path atomically. */

import { readdirSync } from 'node:fs';
import { copyFile } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { isJournal, removeJournals } from '../journal/journal.ts';
import type { RestoreOptions } from '../store.ts';
import { diskFailed, foreignOwner } from '../volume-errors.ts';
import { Commits } from './commits.ts';
import { Environment } from './environment.ts';
import { runIncrementally } from './incremental.ts';
import type { Operations } from './log-state.ts';
import { place } from './place.ts';
import { dataFile, newestTransaction, readerOf, readVolume } from './read-volume.ts';
import { FENCE_KEY, fenceRecord, VOLUME_KEY, volumeRecord } from './record.ts';
import { assertNotStale, recover } from './recover.ts';

export async function makeVolume(path: string, owner: string): Promise<void> {
  await place(path, (directory) =>
    committed(directory, (put) => {
      put(FENCE_KEY, fenceRecord(0));
      put(VOLUME_KEY, volumeRecord(owner, null));
    }),
  );
}

/** Copies the contents of LMDB. The caller must write a checkpoint first. */
export async function backUp(environment: Environment, path: string, owner: string, to: string): Promise<void> {
  const fill = async (directory: string): Promise<void> => {
    await environment.backup(directory);
    await committed(directory, (put) => put(VOLUME_KEY, volumeRecord(owner, null)));
    // Verify that the backup can be opened.
    await runIncrementally(readVolume(directory, () => unread(path)));
  };
  await place(resolve(to), fill, path);
}

/**
 * Creates a volume from a backup. The data is validated as in `openVolume`, and the backup is not modified.
 *
 * @throws TROUPE_STORAGE_MISSING if there is no backup at `backup`.
 * @throws TROUPE_STORAGE_EXISTS if `path` is a file or a non-empty directory.
 * @throws TROUPE_STORAGE_OWNER if the backup does not belong to `owner`.
 * @throws TROUPE_STORAGE_VERSION, TROUPE_STORAGE_CORRUPT or TROUPE_STORAGE_TRUNCATED if the backup cannot be read.
 * @throws TROUPE_STORAGE_FULL or TROUPE_STORAGE_FAILED if the disk is full or fails.
 * @example
 * await restoreVolume({ backup: 'backups/n1', path: 'data/n1', owner: 'cluster-7/n1' });
 */
export async function restoreVolume({ owner, newOwner = owner, ...options }: RestoreOptions): Promise<void> {
  const backup = resolve(options.backup);
  newestTransaction(backup);
  const fill = async (directory: string): Promise<void> => {
    for (const name of readdirSync(backup).filter(isPartOfVolume))
      await copyFile(join(backup, name), join(directory, name));
    // Validate the copy rather than the backup, because the copy is what will be opened.
    const found = await runIncrementally(readVolume(directory, () => unread(backup)));
    if (found.owner !== owner) throw foreignOwner(backup, owner, found.owner);
    assertNotStale(directory, found.epoch);
    if (newOwner !== owner || found.journal !== null) await settle(directory, newOwner);
  };
  await place(resolve(options.path), fill, backup);
}

/** Sets the owner, and replays the journal into LMDB if the source volume was not closed cleanly. */
async function settle(directory: string, owner: string): Promise<void> {
  const environment = await Environment.open(directory);
  try {
    const read = readerOf(environment, directory);
    const { epoch, ...found } = await runIncrementally(readVolume(directory, read));
    const commits = new Commits({ path: directory, owner, environment, epoch });
    await recover(directory, commits, found, read);
    if (found.journal === null) await commits.checkpoint();
    removeJournals(directory, epoch + 1);
  } finally {
    await environment.close();
  }
}

export async function committed(directory: string, change: (put: Operations['put']) => void): Promise<void> {
  const environment = await Environment.open(directory);
  try {
    await environment.transact(change);
  } finally {
    await environment.close();
  }
}

function isPartOfVolume(name: string): boolean {
  return name === basename(dataFile('')) || isJournal(name);
}

function unread(path: string): never {
  throw diskFailed(path);
}
