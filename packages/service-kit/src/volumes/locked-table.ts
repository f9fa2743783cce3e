import { basename, dirname, join } from 'node:path';
import type { Table } from '@troupe/actors/host';
import type { ClientHost } from '../client-host.ts';
import { type DirectoryPlan, logCreated, mayNotCreate } from './store-directory.ts';

/** A new table replaces its directory, which is impossible for a mount point. The table then goes here. */
const SUBDIRECTORY = 'troupe-table';

/** A table that one service has to itself. */
export interface LockedTable {
  readonly table: Table;
  /** Opens the table again after a disk failure. It never creates a table. */
  reopen(): Promise<Table>;
  /** Lets another service open the table. Close the table first. */
  unlock(): void;
}

/**
 * Opens the table that is a service's whole directory, and creates it if the directory is empty and `create` allows it.
 *
 * @throws (rejects) TROUPE_STORAGE_MISSING, TROUPE_STORAGE_LOCKED, and the errors of `openTable`
 */
export async function lockTable(
  host: ClientHost,
  plan: Pick<DirectoryPlan, 'protocol' | 'group' | 'storage'> & { readonly owner: string },
): Promise<LockedTable> {
  const { disk } = host;
  const { group, storage, owner } = plan;
  const directory = disk.resolve(storage.directory);
  const names = (await disk.list(directory)).filter((name) => !name.endsWith('.part'));
  const isMountPoint = names.includes(SUBDIRECTORY) || names.join() === 'lost+found';
  const path = isMountPoint ? join(directory, SUBDIRECTORY) : directory;
  const isEmpty = async (): Promise<boolean> =>
    (await disk.list(path)).length === 0 && !(await disk.volumesIn(dirname(path))).includes(basename(path));
  const reopen = async (): Promise<Table> => {
    if (await isEmpty()) throw mayNotCreate(group, path);
    return await disk.openTable({ path, owner });
  };
  // A lock is named after the real path, so the directory must exist first.
  if (storage.create !== false && !(await disk.exists(path))) await disk.makeDirectory(path);
  const unlock = await disk.lock(path);
  try {
    if (storage.create === false || !(await isEmpty())) return { table: await reopen(), reopen, unlock };
    const table = await disk.openTable({ path, owner });
    logCreated(host, plan, path);
    return { table, reopen, unlock };
  } catch (error) {
    unlock();
    throw error;
  }
}
