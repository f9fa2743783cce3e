/**
 * The default entity store: a table in a local directory, used by one process. Saves that arrive during a commit share
 * the next one.
 *
 * | Key | Value |
 * | `0`, shard | the epoch, as a 64-bit float |
 * | `1`, id | `dueAt` as a 64-bit float (NaN for none), then the record |
 * | `2`, `dueAt` in 6 bytes, id | the shard |
 *
 * An id is the length of the type in one byte, the type and the key. Numbers and text are big-endian.
 */

import { isTroupeError } from '@troupe/protocol';
import { type ClientHost, lockTable } from '@troupe/service-kit';
import type { Table, TableChange } from '@troupe/storage';
import { type DueEntity, type EntityChange, type EntityId, type OpenEntityStore, SHARDS } from './entity-store.ts';
import { available } from './errors.ts';
import { textBytes, textOf } from './text-bytes.ts';

const Tag = { Epoch: 0, Entity: 1, Due: 2 } as const;
const DUE_BYTES = 6;
const DUE_MAX = 2 ** (8 * DUE_BYTES) - 2;
const FLOAT_BYTES = 8;
/** Sorts after every key that starts with the same bytes, because it is longer than any of them. */
const LAST = Buffer.alloc(1_026, 0xff);
const SCAN_ROWS = 256;

/** A write that waits for the next commit. It adds its rows, and returns its result. */
interface Queued {
  readonly write: (batch: Batch) => readonly number[];
  readonly resolve: (result: readonly number[]) => void;
  readonly reject: (error: unknown) => void;
}

/** The rows of one commit. */
interface Batch {
  readonly table: Table;
  readonly rows: TableChange[];
  readonly epochs: number[];
  /** The `dueAt` of each entity that this commit has already written, by its key in the table. */
  readonly written: Map<string, number>;
}

/** @throws TROUPE_STORAGE_LOCKED, TROUPE_STORAGE_CORRUPT and the other errors of `openTable` */
export async function embeddedStore(
  host: ClientHost,
  storage: { readonly directory: string; readonly create?: boolean },
): Promise<OpenEntityStore> {
  const { table, reopen, unlock } = await lockTable(host, {
    protocol: 'entity',
    group: 'entities',
    storage,
    owner: 'entities 1',
  });
  return new EmbeddedStore(table as Table, reopen as () => Promise<Table>, unlock);
}

class EmbeddedStore implements OpenEntityStore {
  readonly isExclusive = true;
  private readonly reopen: () => Promise<Table>;
  private readonly unlock: () => void;
  /** Undefined after a disk failure, until the next operation reopens the table. */
  private table: Promise<Table> | undefined;
  /** The epochs as of the last commit. */
  private committed: readonly number[] | undefined = undefined;
  private queue: Queued[] = [];
  private committing: Promise<void> | undefined = undefined;
  private isClosed = false;

  constructor(table: Table, reopen: () => Promise<Table>, unlock: () => void) {
    this.reopen = reopen;
    this.unlock = unlock;
    this.table = Promise.resolve(table);
  }

  claim(shards: readonly number[]): Promise<readonly number[]> {
    return this.enqueue(({ rows, epochs }) =>
      shards.map((shard) => {
        const epoch = (epochs[shard] = (epochs[shard] as number) + 1);
        rows.push([Buffer.from([Tag.Epoch, shard]), floatBytes(epoch)]);
        return epoch;
      }),
    );
  }

  epochs(shards: readonly number[]): Promise<readonly number[]> {
    return this.enqueue(({ epochs }) => shards.map((shard) => epochs[shard] as number));
  }

  save(changes: readonly EntityChange[]): Promise<readonly number[]> {
    return this.enqueue((batch) => {
      const fenced: number[] = [];
      for (const [index, change] of changes.entries())
        if (change.epoch === batch.epochs[change.shard]) addRows(batch, change);
        else fenced.push(index);
      return fenced;
    });
  }

  load(ids: readonly EntityId[]): Promise<readonly (Uint8Array | undefined)[]> {
    return this.read((table) => ids.map((id) => table.get(entityKey(id))?.subarray(FLOAT_BYTES)));
  }

  due(shards: readonly number[], until: number, limit: number): Promise<readonly DueEntity[]> {
    const wanted = new Set(shards);
    return this.read((table) => {
      const end = dueKey(Math.min(Math.floor(until), DUE_MAX) + 1, Buffer.alloc(1));
      const due: DueEntity[] = [];
      for (let start: Buffer = Buffer.from([Tag.Due]); due.length < limit; ) {
        const rows = table.range(start, end, SCAN_ROWS);
        for (const [key, [shard = 0]] of rows)
          if (wanted.has(shard))
            due.push({ ...idOf(key.subarray(1 + DUE_BYTES)), dueAt: key.readUIntBE(1, DUE_BYTES) });
        if (rows.length < SCAN_ROWS) break;
        start = nextKey((rows.at(-1) as (typeof rows)[number])[0]);
      }
      return due.slice(0, limit);
    });
  }

  keys(type: string, after: string | undefined, limit: number): Promise<readonly string[]> {
    const first = entityKey({ type, key: '' });
    const start = after === undefined ? first : nextKey(entityKey({ type, key: after }));
    return this.read((table) =>
      table.keys(start, Buffer.concat([first, LAST]), limit).map((key) => textOf(key.subarray(first.length))),
    );
  }

  async close(): Promise<void> {
    while (this.committing !== undefined) await this.committing;
    this.isClosed = true;
    try {
      await (await this.table?.catch(() => {}))?.close();
    } finally {
      this.unlock();
    }
  }

  private open(): Promise<Table> {
    if (this.isClosed) return Promise.reject(new Error('It was closed.'));
    return (this.table ??= this.reopen().catch((error: unknown) => {
      this.table = undefined;
      throw error;
    }));
  }

  private read<T>(read: (table: Table) => T): Promise<T> {
    return available('embedded', async () => read(await this.open()));
  }

  private enqueue(write: Queued['write']): Promise<readonly number[]> {
    return available(
      'embedded',
      () =>
        new Promise<readonly number[]>((resolve, reject) => {
          this.queue.push({ write, resolve, reject });
          this.committing ??= this.commitAll();
        }),
    );
  }

  private async commitAll(): Promise<void> {
    while (this.queue.length > 0) {
      const opening = this.open();
      const table = await opening.catch(() => undefined);
      const queued = this.queue.splice(0);
      try {
        await this.commit(await opening, queued);
      } catch (error) {
        for (const { reject } of queued) reject(error);
        if (table !== undefined && isTroupeError(error, 'TROUPE_STORAGE_FAILED')) {
          this.table = undefined;
          this.committed = undefined;
          await table.close().catch(() => {});
        }
      }
    }
    this.committing = undefined;
  }

  private async commit(table: Table, queued: readonly Queued[]): Promise<void> {
    this.committed ??= Array.from(
      { length: SHARDS },
      (_, shard) => table.get(Buffer.from([Tag.Epoch, shard]))?.readDoubleBE() ?? 0,
    );
    const batch: Batch = { table, rows: [], epochs: [...this.committed], written: new Map() };
    const results = queued.map(({ write }) => write(batch));
    if (batch.rows.length > 0) await table.commit(batch.rows);
    this.committed = batch.epochs;
    for (const [index, { resolve }] of queued.entries()) resolve(results[index] as readonly number[]);
  }
}

function addRows({ table, rows, written }: Batch, change: EntityChange): void {
  const { record, shard } = change;
  const key = entityKey(change);
  const name = key.toString('latin1');
  const before = written.get(name) ?? table.get(key)?.readDoubleBE() ?? Number.NaN;
  const dueAt = record === undefined || change.dueAt === undefined ? Number.NaN : Math.min(change.dueAt, DUE_MAX);
  written.set(name, dueAt);
  rows.push([key, record && Buffer.concat([floatBytes(dueAt), record])]);
  if (Object.is(before, dueAt)) return;
  if (!Number.isNaN(before)) rows.push([dueKey(before, key), undefined]);
  if (!Number.isNaN(dueAt)) rows.push([dueKey(dueAt, key), Buffer.from([shard])]);
}

const entityKey = ({ type, key }: EntityId): Buffer =>
  Buffer.concat([Buffer.from([Tag.Entity, type.length]), textBytes(type + key)]);

function idOf(id: Buffer): EntityId {
  const text = textOf(id.subarray(1));
  return { type: text.slice(0, id[0]), key: text.slice(id[0]) };
}

/** @param entity The entity's key in the table. */
function dueKey(dueAt: number, entity: Buffer): Buffer {
  const head = Buffer.alloc(1 + DUE_BYTES, Tag.Due);
  head.writeUIntBE(Math.max(0, dueAt), 1, DUE_BYTES);
  return Buffer.concat([head, entity.subarray(1)]);
}

/** Returns the smallest key that sorts after `key`. */
const nextKey = (key: Buffer): Buffer => Buffer.concat([key, Buffer.alloc(1)]);

function floatBytes(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(FLOAT_BYTES);
  bytes.writeDoubleBE(value);
  return bytes;
}
