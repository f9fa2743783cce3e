/**
 * An ordered table of binary keys and values in LMDB. Unlike the values of a volume, its contents stay on disk, so
 * memory use does not grow with them.
 *
 * Key 0 has the epoch of the current opening, as in a volume. Key 1 has the format and the owner as JSON. Every other
 * key is the byte 2 followed by the user's key. Each value starts with a checksum.
 */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Table as HostTable, TableChange, TableOptions } from '@troupe/actors/host';
import { checkTableKey } from '../batch.ts';
import { storageError } from '../errors.ts';
import { syncAncestors } from '../sync-path.ts';
import { diskFailed, diskFull, foreignOwner, volumeEnded } from '../volume-errors.ts';
import { misplaced, reasonOf } from './commits.ts';
import { committed } from './copy-volume.ts';
import { diskError, wasOutOfSpace } from './disk-errors.ts';
import { Environment } from './environment.ts';
import { runIncrementally } from './incremental.ts';
import { corrupt, damaged } from './load-stores.ts';
import { assertNoOtherProcess, locked } from './open-volume.ts';
import { place } from './place.ts';
import { dataFile, newestTransaction, openPages, rewriteMetaPages } from './read-volume.ts';
import { FENCE_KEY, fenceRecord, readFence, SEAL_BYTES, seal, sealInto, unseal } from './record.ts';
import { VolumeFiles } from './volume-files.ts';

const TABLE_FORMAT = 1;
const HEADER_KEY = Buffer.from([1]);
const ROW = Buffer.from([2]);
/** Validation yields after this many records. */
const STRIDE = 1_024;

/** An ordered table on disk, whose reads return buffers. */
export type Table = HostTable<Buffer>;

/**
 * Opens a table, and creates it if the directory has none. Opening validates all stored data. An earlier handle in this
 * process can no longer commit.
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
export async function openTable({ path: given, owner }: TableOptions): Promise<Table> {
  const path = resolve(given);
  if (!existsSync(dataFile(path)))
    await place(path, (directory) =>
      committed(directory, (put) => {
        put(FENCE_KEY, fenceRecord(0));
        put(HEADER_KEY, seal(HEADER_KEY, Buffer.from(JSON.stringify({ table: TABLE_FORMAT, owner }))));
      }),
    );
  // Validate the file before LMDB opens it, because LMDB would initialize an empty file as a new database.
  newestTransaction(path);
  let environment: Environment | undefined;
  try {
    await syncAncestors(path);
    environment = await Environment.open(path);
    return new LmdbTable(path, environment, await claim(environment, path, owner));
  } catch (error) {
    await environment?.close();
    throw await diskError(error, path);
  }
}

/** Validates the table, and stores and returns a new epoch. */
async function claim(environment: Environment, path: string, owner: string): Promise<number> {
  if (!environment.lockProcessId()) throw locked(path, process.pid, 'another container');
  assertNoOtherProcess(environment, path);
  await environment.pinned(() => runIncrementally(validate(path, owner)));
  environment.takeReaderSlot();
  let epoch = 0;
  environment.transact((put) => {
    assertNoOtherProcess(environment, path);
    const stored = readFence(environment.get(FENCE_KEY) ?? Buffer.alloc(0));
    if (stored === undefined) throw corrupt(path, 'no valid epoch');
    epoch = stored + 1;
    rewriteMetaPages(path);
    put(FENCE_KEY, fenceRecord(epoch));
  });
  await environment.flushCommits();
  return epoch;
}

function* validate(path: string, owner: string): Generator<void, void> {
  const { pages, close } = openPages(path);
  let count = 0;
  try {
    for (const [key, record] of pages.records()) {
      const index = count++;
      if (index === 0) continue;
      const content = contentOf(path, key, record);
      if (index === 1) checkHeader(path, owner, key, content);
      if (index % STRIDE === 0) yield;
    }
    if (count < 2) throw corrupt(path, 'no header');
    yield* pages.checkFree();
  } catch (error) {
    throw damaged(path, error);
  } finally {
    close();
  }
}

function checkHeader(path: string, expected: string, key: Buffer, content: Buffer): void {
  if (!key.equals(HEADER_KEY)) throw corrupt(path, 'no header');
  const { table, owner } = JSON.parse(content.toString()) as { table?: number; owner: string };
  if (owner !== expected || table === undefined) throw foreignOwner(path, expected, owner);
  if (table !== TABLE_FORMAT)
    throw storageError(
      'TROUPE_STORAGE_VERSION',
      `The table at ${path} has format ${table}, but this version reads format ${TABLE_FORMAT}. Open it with the version that wrote it.`,
      { path, expected: TABLE_FORMAT, format: table },
    );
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
  private readonly epoch: number;
  private readonly files: VolumeFiles;
  private committing: Promise<unknown> = Promise.resolve();
  private closing: Promise<void> | undefined = undefined;
  private failure: unknown = undefined;

  constructor(path: string, environment: Environment, epoch: number) {
    this.path = path;
    this.environment = environment;
    this.epoch = epoch;
    this.files = new VolumeFiles(path, epoch);
  }

  get(key: Uint8Array): Buffer | undefined {
    const stored = this.storedKey(key);
    const record = this.environment.get(stored);
    return record && contentOf(this.path, stored, record);
  }

  range(start: Uint8Array, end: Uint8Array, limit: number): (readonly [key: Buffer, value: Buffer])[] {
    return this.environment
      .range(this.storedKey(start), this.storedKey(end), limit)
      .map(([key, record]) => [key.subarray(ROW.length), contentOf(this.path, key, record)]);
  }

  keys(start: Uint8Array, end: Uint8Array, limit: number, reverse = false): Buffer[] {
    return this.environment
      .keys(this.storedKey(start), this.storedKey(end), limit, reverse)
      .map((key) => key.subarray(ROW.length));
  }

  commit(changes: readonly TableChange[]): Promise<void> {
    const done = this.write(changes);
    this.committing = done.catch(() => {});
    return done;
  }

  close(): Promise<void> {
    this.failure ??= volumeEnded(this.path, 'TROUPE_STORAGE_CLOSED');
    return (this.closing ??= this.committing.then(() => this.environment.close()));
  }

  private async write(changes: readonly TableChange[]): Promise<void> {
    const { path, environment } = this;
    const rows = changes.map(([key, value]) => [this.storedKey(key), value] as const);
    const slab = Buffer.allocUnsafeSlow(rows.reduce((sum, [, value]) => sum + SEAL_BYTES + (value?.length ?? 0), 0));
    let isOurs: boolean;
    try {
      isOurs = await environment.commitIf(FENCE_KEY, this.epoch, (out) => {
        let offset = 0;
        for (const [key, value] of rows) {
          if (value === undefined) out.remove(key);
          else out.put(key, sealInto(slab, offset, key, value));
          offset += SEAL_BYTES + (value?.length ?? 0);
        }
      });
    } catch (error) {
      const cause = await reasonOf(error);
      const bytes = rows.reduce((sum, [key, value]) => sum + key.length + (value?.length ?? 0), 0);
      if (await wasOutOfSpace(cause, path, bytes)) throw diskFull(path, cause);
      throw (this.failure ??= diskFailed(path, cause));
    }
    if (!isOurs) throw (this.failure ??= volumeEnded(path, 'TROUPE_STORAGE_REVOKED'));
    await environment.flushCommits().catch((error: unknown) => {
      throw (this.failure ??= diskFailed(path, error));
    });
    if (this.files.missing(false) !== 'nothing') throw (this.failure ??= misplaced(path));
  }

  /** Every operation passes through here, so this also checks that the table is usable. */
  private storedKey(key: Uint8Array): Buffer {
    if (this.failure !== undefined) throw this.failure;
    checkTableKey(key);
    const stored = Buffer.allocUnsafe(ROW.length + key.length);
    stored.set(ROW);
    stored.set(key, ROW.length);
    return stored;
  }
}
