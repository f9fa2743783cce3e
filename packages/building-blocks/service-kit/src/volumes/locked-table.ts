import { join } from 'node:path';
import type { Table, TableOptions } from '@troupe/actors/host';
import { TroupeError } from '@troupe/protocol';
import { isStray } from '@troupe/storage/internal';
import { OpenBackup, placeRestored, type RestoreId } from '../backup/restore.ts';
import type { RestoredCounters } from '../backup/restored-counters.ts';
import { CopyableTable, fillTable } from '../backup/table-backup.ts';
import type { ClientHost } from '../client-host.ts';
import { checkRestore, type DirectoryPlan, logCreated, mayNotCreate, RESTORED } from './store-directory.ts';

/** Holds a restored table, or one that an earlier release created in a mount point. */
const SUBDIRECTORY = 'troupe-table';

/** A table that one service has to itself. It is a `CopyableTable`. */
export interface LockedTable {
  readonly table: Table;
  /** Opens the table again after a disk failure. It never creates a table. */
  reopen(): Promise<Table>;
  /** Lets another service open the table. Close the table first. */
  unlock(): void;
}

/** @internal The initial rows of a table, if they do not come from a single backup. */
export interface TableSource extends RestoreId {
  readonly counters: RestoredCounters;
  fill(table: Table): Promise<void>;
}

interface TablePlan extends Pick<DirectoryPlan, 'protocol' | 'group' | 'storage'> {
  readonly owner: string;
  readonly validate?: TableOptions['validate'];
  readonly restore?: OpenBackup | TableSource | undefined;
  /** Raises the epochs in a restored table. */
  readonly raise?: (table: Table, margin: number, raise: (counter: number) => number) => Promise<void>;
}

/**
 * Opens the table that is a service's whole directory, and creates it if the directory is empty and `create` allows it.
 *
 * @throws (rejects) TROUPE_STORAGE_MISSING, TROUPE_STORAGE_LOCKED, and the errors of `openTable`
 */
export async function lockTable(host: ClientHost, plan: TablePlan): Promise<LockedTable> {
  const { disk } = host;
  const { group, storage, owner, validate = 'on-open' } = plan;
  const directory = disk.resolve(storage.directory);
  if (plan.restore !== undefined) await restoreTable(host, directory, plan, plan.restore);
  const names = (await disk.list(directory)).filter((name) => !name.endsWith('.part'));
  if (names.includes(RESTORED)) await checkRestore(disk, directory, plan.restore, names.includes(SUBDIRECTORY));
  const path = names.includes(SUBDIRECTORY) ? join(directory, SUBDIRECTORY) : directory;
  const isEmpty = async (): Promise<boolean> => {
    const found = (await disk.list(path)).filter((name) => !isStray(name));
    if (found.length === 0 || found.includes('data.mdb')) return found.length === 0;
    const message = `Cannot open the store of '${group}' in ${path}: it has no data.mdb, but holds other data (${found.slice(0, 5).join(', ')}). Check the path, and give each service an empty directory of its own.`;
    throw new TroupeError('TROUPE_STORAGE_EXISTS', message, { data: { path, found } });
  };
  const reopen = async (): Promise<CopyableTable> => {
    if (await isEmpty()) throw mayNotCreate(group, path);
    return new CopyableTable(await disk.openTable({ path, owner, validate }));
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

async function restoreTable(
  host: ClientHost,
  directory: string,
  plan: TablePlan,
  backup: OpenBackup | TableSource,
): Promise<void> {
  const { disk } = host;
  const path = join(directory, SUBDIRECTORY);
  await checkRestore(disk, directory, backup, await disk.exists(path));
  const unlock = await disk.lock(join(directory, RESTORED));
  try {
    await placeRestored(disk, path, async (staging) => {
      const table = await disk.openTable({ path: staging, owner: plan.owner });
      try {
        await (backup instanceof OpenBackup ? fillTable(table, backup) : backup.fill(table));
        const { counters } = backup;
        await counters.chooseTime(host);
        await plan.raise?.(table, counters.margin, counters.raise);
      } finally {
        await table.close();
      }
      logCreated(host, plan, path);
    });
  } finally {
    unlock();
  }
}
