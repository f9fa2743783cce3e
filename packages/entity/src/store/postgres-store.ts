/** An entity store in PostgreSQL, which any number of processes can share. */

import { type Logger, optionInvalid } from '@troupe/actors';
import { RULES } from '../rules.ts';
import {
  type EntityChange,
  type EntityId,
  type EntityStore,
  ITEM_KEY_LENGTH_MAX,
  type OpenEntityStore,
} from './entity-store.ts';
import { otherFormat } from './errors.ts';
import { Connections } from './postgres-connections.ts';
import { FORMAT, ITEMS_FORMAT, type Statements, statements } from './postgres-statements.ts';
import { textBytes, textOf } from './text-bytes.ts';

/** Options of the PostgreSQL store. Other properties are passed to `pg.Pool`. */
export interface PostgresStoreOptions {
  /** The server and database. By default, `pg` reads the `PG*` environment variables. */
  readonly connectionString?: string;
  /** The name of the table of records, and the prefix of the others. @default 'troupe_entities' */
  readonly table?: string;
  readonly [poolOption: string]: unknown;
}

const INSUFFICIENT_PRIVILEGE = '42501';
/** Sorts after every item key. */
const LAST = Buffer.alloc(2 * ITEM_KEY_LENGTH_MAX + 1, 0xff);

/** @throws TROUPE_ENTITY_STORE_CLIENT_MISSING, TROUPE_ENTITY_STORE_UNAVAILABLE, TROUPE_ENTITY_STORE_VERSION */
export async function postgresStore(
  { table = 'troupe_entities', ...pooling }: PostgresStoreOptions,
  log: Logger,
): Promise<OpenEntityStore> {
  if (typeof table !== 'string' || !/^[a-z_][a-z0-9_]{0,47}$/.test(table))
    throw optionInvalid(
      'the table of the PostgreSQL store',
      'up to 48 lowercase letters, digits or underscores',
      table,
    );
  const db = await Connections.open(pooling, log);
  const sql = statements(table);
  const prepare = async (create: string, read: string, expected: number, name: string): Promise<void> => {
    await db.query(create);
    const [row] = await db.query<{ format: number }>(read);
    if (row?.format !== expected) throw otherFormat(`The table ${name}`, row?.format, expected);
  };
  let records: OpenEntityStore | undefined;
  try {
    await prepare(sql.create, sql.format, FORMAT, table);
    records = recordStore(db, sql);
    await prepare(sql.createItems, sql.itemsFormat, ITEMS_FORMAT, `${table}_items`);
    return { ...records, ...itemMethods(db, sql, records, log) };
  } catch (err) {
    // A role that may only read and write the tables of records keeps working, without collections.
    if (records !== undefined && (err as { cause?: { code?: string } }).cause?.code === INSUFFICIENT_PRIVILEGE) {
      const message = `Entities cannot use collections, because the PostgreSQL role may not create or read their tables. Start once with a role that may, and grant access to the tables and the sequence ${table}_*.`;
      log.warn({ err }, message);
      return records;
    }
    await db.close();
    throw err;
  }
}

function recordStore(db: Connections, sql: Statements): OpenEntityStore {
  const epochs = async (text: string, shards: readonly number[]): Promise<number[]> => {
    const rows = await db.query<{ shard: number; epoch: string }>(text, shards);
    const byShard = new Map(rows.map(({ shard, epoch }) => [shard, Number(epoch)]));
    return shards.map((shard) => byShard.get(shard) as number);
  };
  return {
    isExclusive: false,
    claim: (shards) => epochs(sql.claim, shards),
    epochs: (shards) => epochs(sql.epochs, shards),
    load: async (ids) =>
      (await db.query<{ record: Buffer | null }>(sql.load, ...idColumns(ids))).map(({ record }) => record ?? undefined),
    save: (changes) => save(db, sql.save, changes),
    async due(shards, until, limit) {
      const rows = await db.query<{ type: Buffer; key: Buffer; due_at: number }>(sql.due, shards, until, limit);
      return rows.map((row) => ({ type: textOf(row.type), key: textOf(row.key), dueAt: row.due_at }));
    },
    async keys(type, after, limit) {
      // A zero byte makes the smallest key that sorts after `after`.
      const first = after === undefined ? Buffer.alloc(0) : Buffer.concat([textBytes(after), Buffer.alloc(1)]);
      return (await db.query<{ key: Buffer }>(sql.keys, textBytes(type), first, limit)).map(({ key }) => textOf(key));
    },
    close: () => db.close(),
  };
}

function itemMethods(
  db: Connections,
  sql: Statements,
  records: EntityStore,
  log: Logger,
): Required<Pick<EntityStore, 'save' | 'loadItems' | 'listItems' | 'close'>> {
  let needsSweep = true;
  let isClosing = false;
  /** Deletes the items of dropped collections. After a failure, the next save starts it again. */
  async function sweep(): Promise<void> {
    try {
      while (needsSweep && !isClosing) {
        needsSweep = false;
        if ((await db.query(sql.sweep)).length > 0) needsSweep = true;
      }
    } catch (err) {
      needsSweep = true;
      log.debug({ err }, 'could not delete the items of erased entities');
    }
    sweeping = undefined;
  }
  let sweeping: Promise<void> | undefined = sweep();
  return {
    async save(changes) {
      const cleared = changes.flatMap((change, index) => (RULES.clearsItems(change) ? [index + 1] : []));
      const items = changes.flatMap(({ record, items = [] }, index) =>
        record === undefined ? [] : items.map(([key, value]) => ({ position: index + 1, key, value })),
      );
      const columns = [
        items.map(({ position }) => position),
        items.map(({ key }) => textBytes(key)),
        items.map(({ value }) => bufferOf(value)),
      ];
      const isPlain = cleared.length + items.length === 0;
      try {
        return await (isPlain ? records.save(changes) : save(db, sql.saveItems, changes, cleared, ...columns));
      } finally {
        needsSweep ||= cleared.length > 0;
        if (needsSweep && !isClosing) sweeping ??= sweep();
      }
    },
    async loadItems(ids) {
      const keys = ids.map(({ item }) => textBytes(item));
      const rows = await db.query<{ value: Buffer | null }>(sql.loadItems, ...idColumns(ids), keys);
      return rows.map(({ value }) => value ?? undefined);
    },
    async listItems({ type, key, start = '', end, reverse, limit, bytes }) {
      const bounds = [textBytes(start), end === undefined ? LAST : textBytes(end)];
      const values = [textBytes(type), textBytes(key), ...bounds, limit, Math.max(bytes, 1)];
      const rows = await db.query<{ key: Buffer; value: Buffer }>(
        reverse ? sql.listItemsReverse : sql.listItems,
        ...values,
      );
      return rows.map((row) => [textOf(row.key), row.value]);
    },
    async close() {
      isClosing = true;
      await sweeping;
      await records.close();
    },
  };
}

async function save(
  db: Connections,
  text: string,
  changes: readonly EntityChange[],
  ...more: unknown[]
): Promise<number[]> {
  const fenced = await db.query<{ position: string }>(
    text,
    ...idColumns(changes),
    changes.map(({ shard }) => shard),
    changes.map(({ epoch }) => epoch),
    changes.map(({ record }) => bufferOf(record)),
    changes.map(({ dueAt }) => dueAt ?? null),
    ...more,
  );
  return fenced.map(({ position }) => Number(position) - 1);
}

const idColumns = (ids: readonly EntityId[]): Buffer[][] => [
  ids.map(({ type }) => textBytes(type)),
  ids.map(({ key }) => textBytes(key)),
];

const bufferOf = (bytes: Uint8Array | undefined): Buffer | null =>
  bytes === undefined ? null : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
