/**
 * Shrinks stopped volumes and tables. LMDB reuses free pages, but never returns them to the file system.
 *
 * A validated copy without free pages replaces the data file in one rename, so a kill leaves either file, and both are
 * complete. Meanwhile a slot in LMDB's reader table keeps other processes out.
 */

import { existsSync, readdirSync, realpathSync, statSync } from 'node:fs';
import { chmod, chown, mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { storageError } from '../errors.ts';
import { lockPath } from '../path-lock.ts';
import { renameWithRetry } from '../rename.ts';
import { isStray } from '../stray-files.ts';
import { syncDirectory, syncFile } from '../sync-path.ts';
import { corrupt, locked } from '../volume-errors.ts';
import { diskError } from './disk-errors.ts';
import { Environment, lockFile } from './environment.ts';
import { damaged } from './load-stores.ts';
import { assertNoOtherProcess, openVolume } from './open-volume.ts';
import { isPartOf, partOf } from './place.ts';
import { dataFile, newestTransaction, openPages } from './read-volume.ts';
import { unseal } from './record.ts';
import { openTable, type Table } from './table.ts';
import { ROW_TAG } from './table-rows.ts';

/** A transaction keeps its pages in memory, so the copy is committed in parts of this size. */
const COMMIT_BYTES = 2 ** 24;

/** The bytes in the files of a volume or table, before and after its compaction. */
export interface Compacted {
  readonly before: number;
  readonly after: number;
}

/** Reads a table, and returns which of its keys the copy leaves out, because their owner is yet to delete them. */
export type FindGarbage = (table: Table, owner: string) => IsGarbage | undefined;
type IsGarbage = (key: Buffer) => boolean;

/** The second record of a volume or table. */
interface Header {
  readonly owner: string;
  readonly table?: number;
  readonly journal?: object | null;
}

/** Lists the volumes and tables at or below a directory. It follows links, and lists each only once. */
export function findVolumes(directory: string, seen: Set<string> = new Set()): string[] {
  if (statSync(directory, { throwIfNoEntry: false })?.isDirectory() !== true) return [];
  const real = realpathSync(directory);
  if (seen.has(real)) return [];
  seen.add(real);
  const names = readdirSync(directory).filter((name) => !isStray(name) && !name.endsWith('.part'));
  const below = names.sort().flatMap((name) => findVolumes(join(directory, name), seen));
  return existsSync(dataFile(directory)) ? [directory, ...below] : below;
}

/** Runs `work` while no process can open a volume. @throws (rejects) TROUPE_STORAGE_LOCKED if it is in use */
export async function whileUnused(path: string, work: () => Promise<void>): Promise<void> {
  const unlock = await lockPath(path);
  try {
    await exclusively(path, work);
  } catch (error) {
    throw await diskError(error, path);
  } finally {
    unlock();
  }
}

/**
 * Rewrites a volume or table without its free space. The files keep their owner and mode.
 *
 * @throws (rejects) TROUPE_STORAGE_LOCKED if it is in use, and the errors of `openVolume`. No data has changed then.
 */
export async function compactVolume(path: string, findGarbage?: FindGarbage): Promise<Compacted> {
  const unlock = await lockPath(path);
  const staging = partOf(dataFile(path));
  try {
    const before = bytesIn(path);
    const isGarbage = await validate(path, await exclusively(path, async () => headerOf(path)), findGarbage);
    const inspected = newestTransaction(path);
    await exclusively(path, async (environment) => {
      if (newestTransaction(path) !== inspected) throw usedMeanwhile(path);
      await copy(path, staging, isGarbage);
      const copied = newestTransaction(path);
      // Windows cannot replace an open file, so the rename itself fails if another process has opened it since.
      if (process.platform === 'win32') await environment.close();
      await renameWithRetry(dataFile(staging), dataFile(path), () => {
        if (newestTransaction(path) !== copied) throw usedMeanwhile(path);
      });
      await syncDirectory(path);
      // The old lock file names a transaction of the old data file. A process that has opened it sees the replacement.
      await renameWithRetry(lockFile(staging), lockFile(path));
    });
    return { before, after: bytesIn(path) };
  } catch (error) {
    throw await diskError(error, path);
  } finally {
    await rm(staging, { recursive: true, force: true }).catch(() => {});
    unlock();
  }
}

async function copy(path: string, staging: string, isGarbage: IsGarbage | undefined): Promise<void> {
  const header = headerOf(path);
  if (header.journal) throw usedMeanwhile(path);
  for (const name of readdirSync(path))
    if (isPartOf(dataFile(path), name)) await rm(join(path, name), { recursive: true });
  await mkdir(staging, { mode: 0o700 });
  await copyRecords(path, staging, isGarbage);
  await validate(staging, header);
  const { uid, gid, mode } = statSync(dataFile(path));
  for (const file of [dataFile(staging), lockFile(staging)]) {
    await chown(file, uid, gid);
    await chmod(file, mode);
    await syncFile(file);
  }
}

function usedMeanwhile(path: string): Error {
  return storageError(
    'TROUPE_STORAGE_LOCKED',
    `Another process has used ${path} during its compaction. Stop it, and try again.`,
    { path },
  );
}

/** LMDB's own compacting copy leaves one meta page empty, which validation cannot tell from damage. */
async function copyRecords(from: string, to: string, isGarbage: IsGarbage | undefined): Promise<void> {
  const { pages, close } = openPages(from);
  let target: Environment | undefined;
  try {
    target = await Environment.open(to);
    const records = pages.records();
    for (let next = records.next(); next.done !== true;)
      await target.transact((put) => {
        for (let bytes = 0; next.done !== true && bytes < COMMIT_BYTES; next = records.next()) {
          const [key, record] = next.value;
          if (key[0] === ROW_TAG && isGarbage?.(key.subarray(1))) continue;
          put(key, record);
          bytes += key.length + record.length;
        }
      });
  } finally {
    close();
    await target?.close();
  }
}

async function exclusively<T>(path: string, work: (environment: Environment) => Promise<T>): Promise<T> {
  // Validate the file before LMDB opens it, because LMDB would initialize an empty file as a new database.
  newestTransaction(path);
  const environment = await Environment.open(path);
  try {
    if (!environment.lockProcessId()) throw locked(path, process.pid, 'another container');
    environment.takeReaderSlot();
    assertNoOtherProcess(environment, path);
    return await work(environment);
  } finally {
    await environment.close();
  }
}

/** Opening checks every record, and replays and removes the journal of a killed process. */
async function validate(
  path: string,
  { owner, table }: Header,
  findGarbage?: FindGarbage,
): Promise<IsGarbage | undefined> {
  if (table === undefined) return void (await (await openVolume({ path, owner })).close());
  const opened = await openTable({ path, owner });
  try {
    return findGarbage?.(opened, owner);
  } finally {
    await opened.close();
  }
}

function headerOf(path: string): Header {
  const { pages, close } = openPages(path);
  try {
    const [, record] = pages.records();
    const content = record && unseal(record[0], record[1]);
    if (content === undefined) throw corrupt(path, 'no header');
    return JSON.parse(content.toString());
  } catch (error) {
    throw damaged(path, error);
  } finally {
    close();
  }
}

function bytesIn(path: string): number {
  const entries = readdirSync(path).map((name) => statSync(join(path, name), { throwIfNoEntry: false }));
  return entries.reduce((sum, entry) => sum + (entry?.isFile() ? entry.size : 0), 0);
}
