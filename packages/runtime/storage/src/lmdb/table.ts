/**
 * An ordered table of binary keys and values in LMDB. Unlike the values of a volume, its contents stay on disk, so
 * memory use does not grow with them.
 *
 * Key 0 has the epoch of the current opening, as in a volume. Key 1 has the format, the owner and the journal as JSON.
 * Every other key is the byte 2 followed by the user's key. Each value starts with a checksum.
 */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Table as HostTable, TableChange, TableOptions } from '@troupe/actors/host';
import { checkTableKey } from '../batch.ts';
import { storageError } from '../errors.ts';
import { removeJournals } from '../journal/journal.ts';
import { syncAncestors } from '../sync-path.ts';
import { traceSync } from '../sync-trace.ts';
import { corrupt, foreignOwner, locked, volumeEnded } from '../volume-errors.ts';
import { committed } from './copy-volume.ts';
import { diskError } from './disk-errors.ts';
import { Environment } from './environment.ts';
import { runIncrementally } from './incremental.ts';
import { damaged } from './load-stores.ts';
import { assertNoOtherProcess } from './open-volume.ts';
import { place } from './place.ts';
import { dataFile, newestTransaction, openPages, rewriteMetaPages } from './read-volume.ts';
import { FENCE_KEY, fenceRecord, type JournalMark, readFence, unseal } from './record.ts';
import { assertNotStale } from './recover.ts';
import { HEADER_KEY, headerRecord, TableCommits, TableFormat } from './table-commits.ts';
import { encodeRows, ROW_TAG } from './table-rows.ts';
import { ValidatedKeys } from './validated-keys.ts';

/** Validation yields after this many records. */
const STRIDE = 1_024;
/** A table with up to this many pages is validated when it opens, even with `validate: 'on-use'`. */
const SMALL_PAGES = 1_024;

/** An ordered table on disk, whose reads return buffers. */
export type Table = HostTable<Buffer>;

/**
 * Opens a table, and creates it if the directory has none. By default, opening validates all stored data. An earlier
 * handle in this process can no longer commit.
 *
 * @throws TROUPE_STORAGE_LOCKED if another process has the table open.
 * @throws TROUPE_STORAGE_OWNER, TROUPE_STORAGE_EXISTS if the directory has other data.
 * @throws TROUPE_STORAGE_VERSION, TROUPE_STORAGE_CORRUPT or TROUPE_STORAGE_TRUNCATED if the data cannot be read.
 * @example
 * const table = await openTable({ path: 'data/users', owner: 'users' });
 * await table.commit([[Buffer.from('ann'), Buffer.from('admin')]]);
 * console.log(table.get(Buffer.from('ann'))?.toString());
 * await table.close();
 */
export async function openTable({ path: given, owner, validate = 'on-open' }: TableOptions): Promise<Table> {
  const path = resolve(given);
  if (!existsSync(dataFile(path)))
    await place(path, (directory) =>
      committed(directory, (put) => {
        put(FENCE_KEY, fenceRecord(0));
        put(HEADER_KEY, headerRecord(owner));
      }),
    );
  // Validate the file before LMDB opens it, because LMDB would initialize an empty file as a new database.
  newestTransaction(path);
  let environment: Environment | undefined;
  try {
    await syncAncestors(path);
    environment = await Environment.open(path);
    const { epoch, journal, validated } = await claim(environment, path, owner, validate === 'on-use');
    const commits = new TableCommits({ path, owner, environment, epoch });
    if (journal !== undefined) await commits.recover(journal, (key) => void validated?.cover(key));
    removeJournals(path, epoch);
    return new LmdbTable(path, environment, commits, validated);
  } catch (error) {
    await environment?.close();
    throw await diskError(error, path);
  }
}

/** Validates the table, and stores a new epoch. Returns it with the journal of the earlier opening. */
async function claim(
  environment: Environment,
  path: string,
  owner: string,
  mayDefer: boolean,
): Promise<{ epoch: number; journal: JournalMark | undefined; validated: ValidatedKeys | undefined }> {
  if (!environment.lockProcessId()) throw locked(path, process.pid, 'another container');
  assertNoOtherProcess(environment, path);
  const isComplete = await environment.pinned(() => runIncrementally(validateFile(path, owner, mayDefer)));
  const checkRecord = (key: Buffer, record: Buffer): void =>
    void (key.equals(FENCE_KEY) || contentOf(path, key, record));
  const validated = isComplete ? undefined : new ValidatedKeys(path, environment, checkRecord);
  validated?.cover(FENCE_KEY);
  environment.takeReaderSlot();
  let epoch = 0;
  let journal: JournalMark | undefined;
  await environment.transact((put) => {
    assertNoOtherProcess(environment, path);
    const stored = readFence(environment.get(FENCE_KEY) ?? Buffer.alloc(0));
    if (stored === undefined) throw corrupt(path, 'no valid epoch');
    assertNotStale(path, stored);
    // An earlier opening may have written a checkpoint since the validation.
    journal = checkHeader(path, owner, HEADER_KEY, contentOf(path, HEADER_KEY, environment.get(HEADER_KEY) as Buffer));
    epoch = stored + 1;
    rewriteMetaPages(path);
    put(FENCE_KEY, fenceRecord(epoch));
  });
  await environment.flushCommits();
  return { epoch, journal, validated };
}

/** Returns whether it has validated all records. It always validates the first ones, and the free pages. */
function* validateFile(path: string, owner: string, mayDefer: boolean): Generator<void, boolean> {
  const { pages, close } = openPages(path);
  const defers = mayDefer && pages.meta.lastPage >= SMALL_PAGES && pages.hasAllPages;
  let count = 0;
  try {
    for (const [key, record] of pages.records()) {
      const index = count++;
      if (index === 0) continue;
      const content = contentOf(path, key, record);
      if (index === 1) checkHeader(path, owner, key, content);
      if (defers) break;
      if (index % STRIDE === 0) yield;
    }
    if (count < 2) throw corrupt(path, 'no header');
    yield* pages.checkFree();
    return !defers;
  } catch (error) {
    throw damaged(path, error);
  } finally {
    close();
  }
}

/** Returns the journal that the header refers to. */
function checkHeader(path: string, expected: string, key: Buffer, content: Buffer): JournalMark | undefined {
  if (!key.equals(HEADER_KEY)) throw corrupt(path, 'no header');
  const { table, owner, journal } = JSON.parse(content.toString()) as {
    table?: number;
    owner: string;
    journal?: JournalMark;
  };
  if (owner !== expected || table === undefined) throw foreignOwner(path, expected, owner);
  if (table !== TableFormat.Complete && table !== TableFormat.Journaled)
    throw storageError(
      'TROUPE_STORAGE_VERSION',
      `The table at ${path} has format ${table}, but this version reads formats up to ${TableFormat.Journaled}. Open it with the version that wrote it.`,
      { path, expected: TableFormat.Journaled, format: table },
    );
  return journal;
}

function contentOf(path: string, key: Buffer, record: Buffer): Buffer {
  const content = unseal(key, record);
  if (content === undefined)
    throw corrupt(path, `a record whose checksum is wrong (key ${key.toString('hex', 0, 64)})`);
  return content;
}

class LmdbTable implements Table {
  private readonly path: string;
  private readonly environment: Environment;
  private readonly commits: TableCommits;
  /** Undefined if the opening has validated everything. */
  private readonly validated: ValidatedKeys | undefined;
  private committing: Promise<unknown> = Promise.resolve();
  private closing: Promise<void> | undefined = undefined;

  constructor(path: string, environment: Environment, commits: TableCommits, validated: ValidatedKeys | undefined) {
    this.validated = validated;
    this.path = path;
    this.environment = environment;
    this.commits = commits;
  }

  get(key: Uint8Array): Buffer | undefined {
    this.mustBeUsable();
    return this.valueOf(storedKey(key));
  }

  range(start: Uint8Array, end: Uint8Array, limit: number): (readonly [key: Buffer, value: Buffer])[] {
    return this.storedKeys(start, end, limit, false).map((key) => [key.subarray(1), this.valueOf(key) as Buffer]);
  }

  keys(start: Uint8Array, end: Uint8Array, limit: number, reverse = false): Buffer[] {
    return this.storedKeys(start, end, limit, reverse).map((key) => key.subarray(1));
  }

  commit(changes: readonly TableChange[]): Promise<void> {
    const done = this.write(changes);
    this.committing = done.catch(() => {});
    return done;
  }

  close(): Promise<void> {
    return (this.closing ??= this.committing.then(() => this.commits.finish()).then(() => this.environment.close()));
  }

  private async write(changes: readonly TableChange[]): Promise<void> {
    this.mustBeUsable();
    const rows = encodeRows(changes);
    // Damage then fails only this commit, and not the checkpoint that all later ones need.
    if (this.validated !== undefined) for (const [key] of changes) this.validated.cover(storedKey(key));
    await traceSync(this.path, () => this.commits.commit(rows));
  }

  private valueOf(key: Buffer): Buffer | undefined {
    const changed = this.commits.rows.get(key);
    if (changed !== undefined) return changed ?? undefined;
    this.validated?.cover(key);
    const record = this.environment.get(key);
    return record && contentOf(this.path, key, record);
  }

  private storedKeys(start: Uint8Array, end: Uint8Array, limit: number, reverse: boolean): Buffer[] {
    this.mustBeUsable();
    return this.commits.rows.keys(storedKey(start), storedKey(end), limit, reverse, (from, to, count) =>
      (this.validated ?? this.environment).keys(from, to, count, reverse),
    );
  }

  private mustBeUsable(): void {
    if (this.commits.failure !== undefined) throw this.commits.failure;
    if (this.closing !== undefined) throw volumeEnded(this.path, 'TROUPE_STORAGE_CLOSED');
  }
}

function storedKey(key: Uint8Array): Buffer {
  checkTableKey(key);
  const stored = Buffer.allocUnsafe(1 + key.length);
  stored[0] = ROW_TAG;
  stored.set(key, 1);
  return stored;
}
