import { basename, dirname, join } from 'node:path';
import type { Table } from '@troupe/actors/host';
import { type OpenBackup, placeRestored } from '../backup/restore.ts';
import { CopyableTable, fillTable } from '../backup/table-backup.ts';
import type { ClientHost } from '../client-host.ts';
import { checkRestore, type DirectoryPlan, logCreated, mayNotCreate, RESTORED } from './store-directory.ts';

/** A new table replaces its directory, which is impossible for a mount point. The table then goes here, as does a restored one. */
const SUBDIRECTORY = 'troupe-table';

/** A table that one service has to itself. It is a `CopyableTable`. */
export interface LockedTable {
  readonly table: Table;
  /** Opens the table again after a disk failure. It never creates a table. */
  reopen(): Promise<Table>;
  /** Lets another service open the table. Close the table first. */
  unlock(): void;
}

interface TablePlan extends Pick<DirectoryPlan, 'protocol' | 'group' | 'storage'> {
  readonly owner: string;
  readonly restore?: OpenBackup | undefined;
  /** Raises the epochs in a restored table. */
  readonly raise?: (table: Table, margin: number) => Promise<void>;
}

/**
 * Opens the table that is a service's whole directory, and creates it if the directory is empty and `create` allows it.
 *
 * @throws (rejects) TROUPE_STORAGE_MISSING, TROUPE_STORAGE_LOCKED, and the errors of `openTable`
 */
export async function lockTable(host: ClientHost, plan: TablePlan): Promise<LockedTable> {
  const { disk } = host;
  const { group, storage, owner } = plan;
  const directory = disk.resolve(storage.directory);
  if (plan.restore !== undefined) await restoreTable(host, directory, plan, plan.restore);
  const names = (await disk.list(directory)).filter((name) => !name.endsWith('.part'));
  if (names.includes(RESTORED)) await checkRestore(disk, directory, plan.restore, names.includes(SUBDIRECTORY));
  const isMountPoint = names.includes(SUBDIRECTORY) || names.join() === 'lost+found';
  const path = isMountPoint ? join(directory, SUBDIRECTORY) : directory;
  const isEmpty = async (): Promise<boolean> =>
    (await disk.list(path)).length === 0 && !(await disk.volumesIn(dirname(path))).includes(basename(path));
  const reopen = async (): Promise<CopyableTable> => {
    if (await isEmpty()) throw mayNotCreate(group, path);
    return new CopyableTable(await disk.openTable({ path, owner }));
  };
  // A lock is named after the real path, so the directory must exist first.
  if (storage.create !== false && !(await disk.exists(path))) await disk.makeDirectory(path);
  const unlock = await disk.lock(path);
  try {
    if (storage.create === false || !(await isEmpty())) return { table: await reopen(), reopen, unlock };
    const table = new CopyableTable(await disk.openTable({ path, owner }));
    logCreated(host, plan, path);
    return { table, reopen, unlock };
  } catch (error) {
    unlock();
    throw error;
  }
}

async function restoreTable(host: ClientHost, directory: string, plan: TablePlan, backup: OpenBackup): Promise<void> {
  const { disk } = host;
  const path = join(directory, SUBDIRECTORY);
  await checkRestore(disk, directory, backup, await disk.exists(path));
  const unlock = await disk.lock(join(directory, RESTORED));
  try {
    await placeRestored(disk, path, async (staging) => {
      const table = await disk.openTable({ path: staging, owner: plan.owner });
      try {
        await fillTable(table, backup);
        await plan.raise?.(table, backup.margin);
      } finally {
        await table.close();
      }
      logCreated(host, plan, path);
    });
  } finally {
    unlock();
  }
}
