/** Reads the table of a stopped store, or a temporary copy of a backup. */

import { isTroupeError } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import { type ClientHost, createError, lockTable } from '@troupe/service-kit';
import type { Table, TableOptions } from '@troupe/storage';
import type { ServiceKind } from '../../namespaces.ts';
import { checkCollections, loadItem, storedNumber } from '../embedded-collections.ts';
import { afterNumber, entityKey, epochKey, FLOAT_BYTES, itemKey, nextKey, numberOf, Tag } from '../embedded-rows.ts';
import { type EntityId, type Item, SHARDS } from '../entity-store.ts';
import { identityIn, kindOfOwner, ownerOf } from '../identity.ts';
import { textOf } from '../text-bytes.ts';
import { afterPrefix, idOf, inPages, type Row, type RowPages } from './rows.ts';
import { isEntityType, type StoreReader, type TransferHost } from './store-reader.ts';

const SCAN_ROWS = threshold('entity.table-reader.scanRows', 256, [1, 2, 5]);

/**
 * Opens the directory of a stopped store. It holds the store's lock until it is closed.
 *
 * @throws (rejects) TROUPE_STORAGE_MISSING, TROUPE_STORAGE_LOCKED, TROUPE_SERVICE_UNSUPPORTED for a Raft store
 */
export async function readDirectory(
  host: TransferHost,
  directory: string,
  validate?: TableOptions['validate'],
): Promise<StoreReader> {
  const open = async (kind: ServiceKind): Promise<StoreReader> => {
    const plan = { protocol: kind, group: kind, storage: { directory, create: false }, owner: ownerOf(kind) };
    // Only the creation of a table needs more of the host.
    const { table, unlock } = await lockTable(host as ClientHost, { ...plan, validate });
    const close = (): Promise<void> => table.close().finally(unlock);
    try {
      checkCollections(table, directory);
      return new TableReader(host, table as Table, (identityIn(table)?.kind as ServiceKind) ?? kind, close);
    } catch (error) {
      await close();
      throw error;
    }
  };
  try {
    return await open('durable').catch((error: unknown) => open(kindOfOwner(error)));
  } catch (error) {
    throw await explained(host, directory, error);
  }
}

async function explained({ disk }: TransferHost, directory: string, cause: unknown): Promise<unknown> {
  const path = disk.resolve(directory);
  const fail = (code: `TROUPE_${string}`, why: string): Error =>
    createError(code, `Cannot read the store in ${path}: ${why}`, { path }, cause);
  if (isTroupeError(cause, 'TROUPE_STORAGE_MISSING'))
    return fail('TROUPE_STORAGE_MISSING', 'there is none. Check the path and the mount.');
  if (isTroupeError(cause, 'TROUPE_STORAGE_LOCKED'))
    return fail('TROUPE_STORAGE_LOCKED', 'it is in use. Stop its process, or use a backup.');
  const found = isTroupeError(cause, 'TROUPE_STORAGE_EXISTS') ? await disk.volumesIn(path) : [];
  if (found.length === 0) return cause;
  const why = `it holds other stores (${found.join(', ')}). Name one of them. For a Raft group, use a backup.`;
  return fail('TROUPE_SERVICE_UNSUPPORTED', why);
}

export class TableReader implements StoreReader {
  readonly kind: ServiceKind;
  private readonly host: TransferHost;
  private readonly table: Table;
  private readonly close: () => Promise<void>;
  private closing: Promise<void> | undefined = undefined;

  constructor(host: TransferHost, table: Table, kind: ServiceKind, close: () => Promise<void>) {
    this.host = host;
    this.table = table;
    this.kind = kind;
    this.close = close;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return (this.closing ??= this.close());
  }

  async types(): Promise<string[]> {
    const types: string[] = [];
    for (let start: Buffer = Buffer.of(Tag.Entity); ;) {
      const [key] = this.table.keys(start, Buffer.of(Tag.Entity + 1), 1);
      if (key === undefined) return types.filter(isEntityType).sort();
      const { type } = idOf(key);
      types.push(type);
      start = afterPrefix(entityKey({ type, key: '' }));
    }
  }

  async *records(type: string, prefix = ''): AsyncIterable<readonly [string, Uint8Array]> {
    for await (const page of this.scan(entityKey({ type, key: prefix })))
      for (const [key, value] of page) yield [idOf(key).key, value.subarray(FLOAT_BYTES)];
  }

  async record(id: EntityId): Promise<Uint8Array | undefined> {
    return this.table.get(entityKey(id))?.subarray(FLOAT_BYTES);
  }

  async *items(id: EntityId, prefix = ''): AsyncIterable<Item> {
    const number = storedNumber(this.table, entityKey(id));
    if (number === undefined) return;
    for await (const page of this.scan(itemKey(number, prefix)))
      for (const [key, value] of page) yield [textOf(afterNumber(key)), value];
  }

  async item(id: EntityId, item: string): Promise<Uint8Array | undefined> {
    return loadItem(this.table, { ...id, item });
  }

  async epochs(): Promise<number[]> {
    return Array.from({ length: SHARDS }, (_, shard) => this.table.get(epochKey(shard))?.readDoubleBE() ?? 0);
  }

  /** Leaves out the items of erased entities, which the store deletes in the background. */
  async *rows(): RowPages {
    const dropped = new Set<number>();
    for await (const page of this.scan(Buffer.of(Tag.Dropped))) for (const [key] of page) dropped.add(numberOf(key));
    const isKept = ([key]: Row): boolean =>
      key[0] !== Tag.Dropped && !(key[0] === Tag.Item && dropped.has(numberOf(key)));
    for await (const page of this.scan(Buffer.of(0), Buffer.of(0xff))) {
      const kept = page.filter(isKept);
      if (kept.length > 0) yield kept;
    }
  }

  /** By default, it yields the rows whose keys begin with `start`. */
  private async *scan(start: Buffer, end: Buffer = afterPrefix(start)): RowPages {
    let isFirst = true;
    for (const page of inPages(this.between(start, end))) {
      if (!isFirst) await this.host.nextTurn();
      isFirst = false;
      yield page;
    }
  }

  private *between(start: Buffer, end: Buffer): Generator<Row, void> {
    for (let low = start; ;) {
      const limit = SCAN_ROWS.value;
      const keys = this.table.keys(low, end, limit);
      for (const key of keys) yield [key, this.table.get(key) as Buffer];
      if (keys.length < limit) return;
      low = nextKey(keys.at(-1) as Buffer);
    }
  }
}
