/** Reads a PostgreSQL store in one read-only transaction, so the store may be in use meanwhile. */

import type { Connections } from '@troupe/postgres/internal';
import { threshold } from '@troupe/protocol/internal';
import { createError } from '@troupe/service-kit';
import { namespaceOf, type ServiceKind } from '../../namespaces.ts';
import { epochKey, itemKey, nextKey, withFloat } from '../embedded-rows.ts';
import { type EntityId, type Item, RECONNECT_TIME } from '../entity-store.ts';
import { otherFormat } from '../errors.ts';
import { decodeIdentity, IDENTITY } from '../identity.ts';
import { DIRECT } from '../postgres-intake.ts';
import { listAgeOf } from '../postgres-presence.ts';
import { findStore, type Query } from '../postgres-tables.ts';
import { textBytes, textOf } from '../text-bytes.ts';
import { begin, type Transaction } from './postgres-transaction.ts';
import {
  afterPrefix,
  collectionRow,
  collectionsRow,
  inPages,
  type Row,
  type RowPages,
  recordRows,
  STAGED,
  stagedKey,
} from './rows.ts';
import { isEntityType, type StoreReader } from './store-reader.ts';

const FORMAT = 1;
const FETCH_ROWS = threshold('entity.postgres-reader.fetchRows', 1_000, [1, 2, 5]);
/** A cursor returns values up to this size. Larger ones are read afterwards, about `PAGE_BYTES` at a time. */
const INLINE_BYTES = threshold('entity.postgres-reader.inlineBytes', 2_048, [1, 64]);
const PAGE_BYTES = threshold('entity.postgres-reader.pageBytes', 2 ** 21, [1, 64, 1_024]);

/** The rows of `table`, under the alias `t`, with its column `value` and with `columns`. */
interface Scan {
  readonly table: string;
  readonly value: string;
  readonly columns: string;
  readonly rest: string;
}

interface Fetched {
  value: Buffer;
  readonly size: number;
  readonly address: string;
}

interface Keyed {
  readonly type: Buffer;
  readonly key: Buffer;
}

const idIn = ({ type, key }: Keyed): EntityId => ({ type: textOf(type), key: textOf(key) });
const bytesOf = ({ type, key }: EntityId): Buffer[] => [textBytes(type), textBytes(key)];
const boundsOf = (prefix: string): Buffer[] => [textBytes(prefix), afterPrefix(textBytes(prefix))];

export class PostgresReader implements StoreReader {
  kind: ServiceKind = 'entity';
  /** False until a service has opened the store, whose `kind` is then unknown. */
  isUsed = false;
  private readonly table: string;
  private readonly query: Query;
  private readonly close: () => Promise<void>;
  /** A store of an earlier release lacks these tables. */
  private readonly has = { items: false, staged: false };
  private cursors = 0;

  /** @throws (rejects) TROUPE_STORAGE_MISSING, TROUPE_ENTITY_STORE_VERSION, TROUPE_ENTITY_STORE_UNAVAILABLE */
  static async open(connections: Connections, table: string, onClose?: () => Promise<void>): Promise<PostgresReader> {
    const transaction = await begin(connections, 'ISOLATION LEVEL REPEATABLE READ READ ONLY');
    const reader = new PostgresReader(transaction, table, onClose);
    try {
      await reader.identify();
      return reader;
    } catch (error) {
      await reader.close();
      throw error;
    }
  }

  private constructor(transaction: Transaction, table: string, onClose?: () => Promise<void>) {
    this.table = table;
    this.query = transaction.query;
    this.close = async () => {
      await transaction[Symbol.asyncDispose]();
      await onClose?.();
    };
  }

  /** Whether a system is running on the store. */
  async isInUse(): Promise<boolean> {
    if (!(await this.hasGroup('systems_format'))) return false;
    const text = `SELECT FROM ${this.table}_systems AS other
      WHERE seen_at > now() - interval '15 seconds' AND EXISTS (SELECT FROM pg_stat_get_activity(other.pid))`;
    return (await this.query(text)).length > 0;
  }

  /** For how many more milliseconds a restart of the server may hide systems from `isInUse`. Only a new reader sees them. */
  async reconnectDelay(): Promise<number> {
    if (!(await this.hasGroup('systems_format'))) return 0;
    const [{ age }] = (await this.query(`SELECT ${listAgeOf(this.table)} AS age`)) as [{ age: number }];
    return Math.max(0, Math.ceil(RECONNECT_TIME - age));
  }

  async types(): Promise<string[]> {
    const types: string[] = [];
    const text = `SELECT type FROM "${this.table}" WHERE type > $1 ORDER BY type LIMIT 1`;
    for (let rows = [{ type: Buffer.alloc(0) }]; (rows = await this.query(text, rows[0]?.type))[0] !== undefined;)
      types.push(textOf(rows[0].type));
    return types.filter(isEntityType);
  }

  async *records(type: string, prefix = ''): AsyncIterable<readonly [string, Uint8Array]> {
    if (type === STAGED) {
      for await (const page of this.staged(prefix)) yield* page;
      return;
    }
    const rest = 'WHERE type = $1 AND key >= $2 AND key < $3 ORDER BY key';
    const scan = { table: `"${this.table}"`, value: 'record', columns: 'key', rest };
    for await (const page of this.scan<Pick<Keyed, 'key'>>(scan, textBytes(type), ...boundsOf(prefix)))
      for (const { key, value } of page) yield [textOf(key), value];
  }

  async record(id: EntityId): Promise<Uint8Array | undefined> {
    const text = `SELECT record FROM "${this.table}" WHERE type = $1 AND key = $2`;
    return (await this.query<{ record: Buffer }>(text, ...bytesOf(id)))[0]?.record;
  }

  /** Most collections are small. Unlike a cursor, this reads them in one round trip. */
  async *items(id: EntityId, prefix = ''): AsyncIterable<Item> {
    if (!this.has.items) return;
    const limit = FETCH_ROWS.value;
    const text = `SELECT key, value FROM (
        SELECT *, sum(octet_length(value)) OVER (ORDER BY key) - octet_length(value) AS before FROM (
          SELECT key, value FROM ${this.table}_items WHERE ${this.ofEntity} AND key >= $3 AND key < $4
          ORDER BY key LIMIT ${limit}) AS candidate) AS summed
      WHERE before < ${PAGE_BYTES.value} ORDER BY key`;
    for (let start = textBytes(prefix); ;) {
      const rows = await this.query<{ key: Buffer; value: Buffer }>(text, ...bytesOf(id), start, boundsOf(prefix)[1]);
      for (const { key, value } of rows) yield [textOf(key), value];
      if (rows.length < limit && rows.reduce((sum, { value }) => sum + value.length, 0) < PAGE_BYTES.value) return;
      start = nextKey((rows.at(-1) as (typeof rows)[number]).key);
    }
  }

  async item(id: EntityId, key: string): Promise<Uint8Array | undefined> {
    if (!this.has.items) return undefined;
    const text = `SELECT value FROM ${this.table}_items WHERE ${this.ofEntity} AND key = $3`;
    return (await this.query<{ value: Buffer }>(text, ...bytesOf(id), textBytes(key)))[0]?.value;
  }

  async epochs(): Promise<number[]> {
    const shards = await this.query<{ epoch: string }>(`SELECT epoch FROM ${this.table}_shards ORDER BY shard`);
    return shards.map(({ epoch }) => Number(epoch));
  }

  async *rows(): RowPages {
    const { table } = this;
    yield (await this.epochs()).map((epoch, shard) => [epochKey(shard), withFloat(epoch)]);
    const columns = 'type, key, shard, float8send(due_at) AS due';
    const records = { table: `"${table}"`, value: 'record', columns, rest: 'ORDER BY type, key' };
    for await (const page of this.scan<Keyed & { shard: number; due: Buffer | null }>(records))
      yield* inPages(page.flatMap((row) => recordRows(idIn(row), row.shard, row.value, row.due?.readDoubleBE())));
    for await (const page of this.staged(''))
      yield* inPages(page.flatMap(([key, message]) => recordRows({ type: STAGED, key }, 0, message, undefined)));
    if (this.has.items) yield* this.collectionRows();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** The numbers of collections are too large for rows, so they start from 1 again. */
  private async *collectionRows(): RowPages {
    const numbered = `SELECT *, row_number() OVER (ORDER BY collection) AS number FROM ${this.table}_collections`;
    let count = 0;
    for await (const page of this.fetch<Keyed & { number: string }>(numbered)) {
      count += page.length;
      yield page.map((row) => collectionRow(idIn(row), Number(row.number)));
    }
    yield [collectionsRow(count)];
    const rest = `JOIN (${numbered}) AS owner USING (collection) ORDER BY collection, t.key`;
    const items = { table: `${this.table}_items`, value: 'value', columns: 'number, t.key', rest };
    for await (const page of this.scan<{ number: string; key: Buffer }>(items))
      yield* inPages(page.map(({ number, key, value }): Row => [itemKey(Number(number), textOf(key)), value]));
  }

  private async *staged(prefix: string): AsyncIterable<(readonly [string, Uint8Array])[]> {
    if (!this.has.staged) return;
    // The suffix of a direct row moves to the end of its key, so that the keys of one receiver sort by position.
    const receiver = `regexp_replace(t.type, '${DIRECT}$', '')`;
    const rest = `WHERE starts_with(${receiver} || '/', $1) ORDER BY 1, position, random`;
    const columns = `${receiver} AS type, position, random || substr(t.type, length(${receiver}) + 1) AS random`;
    const scan = { table: `${this.table}_staged`, value: 'message', columns, rest };
    for await (const page of this.scan<Record<'type' | 'position' | 'random', string>>(scan, prefix))
      yield page.map(({ type, position, random, value }) => [stagedKey(type, [position, random]), value]);
  }

  private get ofEntity(): string {
    return `collection = (SELECT collection FROM ${this.table}_collections WHERE type = $1 AND key = $2)`;
  }

  /** Yields pages that are bounded by bytes, which a cursor alone cannot do. */
  private async *scan<Columns>(
    { table, value, columns, rest }: Scan,
    ...values: unknown[]
  ): AsyncIterable<(Columns & Fetched)[]> {
    const text = `SELECT ${columns}, octet_length(t.${value}) AS size, t.ctid AS address,
      CASE WHEN octet_length(t.${value}) <= ${INLINE_BYTES.value} THEN t.${value} END AS value FROM ${table} AS t ${rest}`;
    const large = `SELECT (SELECT ${value} FROM ${table} WHERE ctid = address) AS value
      FROM unnest($1::tid[]) WITH ORDINALITY AS wanted (address, position) ORDER BY position`;
    for await (const rows of this.fetch<Columns & Fetched>(text, ...values))
      while (rows.length > 0) {
        let bytes = 0;
        const page = rows.splice(
          0,
          rows.findIndex(({ size }) => (bytes += size) >= PAGE_BYTES.value) + 1 || rows.length,
        );
        const missing = page.filter(({ size }) => size > INLINE_BYTES.value);
        const addresses = missing.map(({ address }) => address);
        const found = missing.length > 0 ? await this.query<Fetched>(large, addresses) : [];
        for (const [index, row] of missing.entries()) row.value = (found[index] as Fetched).value;
        yield page;
      }
  }

  private async *fetch<Columns>(text: string, ...values: unknown[]): AsyncIterable<Columns[]> {
    const cursor = `troupe_${++this.cursors}`;
    await this.query(`DECLARE ${cursor} NO SCROLL CURSOR FOR ${text}`, ...values);
    try {
      for (let isLast = false; !isLast;) {
        const count = FETCH_ROWS.value;
        const rows = await this.query<Columns>(`FETCH ${count} FROM ${cursor}`);
        isLast = rows.length < count;
        if (rows.length > 0) yield rows;
      }
    } finally {
      // After a failure, the next statement or the error in flight reports it.
      await this.query(`CLOSE ${cursor}`).catch(() => {});
    }
  }

  private async identify(): Promise<void> {
    const { table } = this;
    if (!(await this.hasGroup('format'))) {
      const { database } = await findStore(this.query, table);
      const message = `The PostgreSQL database '${database}' has no store '${table}'. Check the connection, the table and the search_path.`;
      throw createError('TROUPE_STORAGE_MISSING', message, { database, table });
    }
    this.has.items = await this.hasGroup('item_version');
    this.has.staged = await this.hasGroup('staged_format');
    const identity = await this.record(IDENTITY);
    const [type] = identity ? [] : await this.types();
    this.kind = identity ? (decodeIdentity(identity).kind as ServiceKind) : namespaceOf(type ?? '');
    this.isUsed = (identity ?? type) !== undefined;
  }

  private async hasGroup(suffix: string): Promise<boolean> {
    const marker = `${this.table}_${suffix}`;
    if ((await this.query('SELECT WHERE to_regclass($1) IS NOT NULL', marker)).length === 0) return false;
    const [row] = await this.query<{ format: number }>(`SELECT format FROM ${marker}`);
    if (row?.format !== FORMAT) throw otherFormat(`The table ${marker}`, row?.format, FORMAT);
    return true;
  }
}
