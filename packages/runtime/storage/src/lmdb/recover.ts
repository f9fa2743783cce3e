/**
 * Replays the journal of an earlier opening into LMDB. That opening may still be running in another thread, so the
 * order matters:
 *
 * 1. The epoch is incremented. The old writer can no longer checkpoint, so it cannot overwrite a journal file.
 * 2. The takeover flag is set in its files, and then they are read.
 * 3. The old writer checks the flag after each append, before acknowledging. Every acknowledged append therefore
 * preceded the flag and is read. The writer starts no append after the one in flight.
 * 4. The batches are committed, and the volume stops referring to that journal. A later append has no effect.
 */

import { lastJournal } from '../journal/journal.ts';
import { takeJournal } from '../journal/read-journal.ts';
import { corrupt } from '../volume-errors.ts';
import type { Commits } from './commits.ts';
import { LmdbStore } from './lmdb-store.ts';
import type { VolumeContent } from './load-stores.ts';
import type { ReadContent } from './log-state.ts';

/**
 * Returns all stores. @throws TROUPE_STORAGE_CORRUPT, TROUPE_STORAGE_FULL, TROUPE_STORAGE_FAILED,
 * TROUPE_STORAGE_REVOKED
 */
export async function recover(
  path: string,
  commits: Commits,
  { stores, journal }: Pick<VolumeContent, 'stores' | 'journal'>,
  read: ReadContent,
): Promise<readonly LmdbStore[]> {
  if (journal === null) return stores;
  const byId = new Map(stores.map((store) => [store.id, store]));
  for (const found of takeJournal(path, journal)) {
    if (found.create !== undefined) byId.set(found.store, new LmdbStore(found.store, found.create, read));
    const store = byId.get(found.store);
    if (store === undefined) throw corrupt(path, `a journal batch for the unknown store ${found.store}`);
    store.apply(found.batch);
    if (found.drop === true) {
      store.drop();
      byId.delete(found.store);
    }
    commits.addFound(store, found);
  }
  await commits.checkpoint();
  return [...byId.values()];
}

/**
 * Rejects a data file that is older than a journal next to it. A journal is created only after its epoch is stored in
 * LMDB, so such a file is an old copy, or the disk lost synced writes.
 *
 * @throws TROUPE_STORAGE_CORRUPT
 */
export function assertNotStale(path: string, epoch: number): void {
  const last = lastJournal(path);
  if (last > epoch) throw corrupt(path, `a data file of epoch ${epoch} next to the journal of epoch ${last}`);
}
