/** An entity store in PostgreSQL, which any number of processes can share. */

import { type Logger, optionInvalid } from '@troupe/actors';
import { STORE_NOTICES } from '@troupe/actors/internal';
import type { PostgresConnectionOptions } from '@troupe/postgres';
import { byteaArray, Connections, mustBeTableName, sqlStateOf } from '@troupe/postgres/internal';
import { threshold } from '@troupe/protocol/internal';
import { createError } from '@troupe/service-kit';
import { nextKey } from './embedded-rows.ts';
import {
  clearsItems,
  type EntityChange,
  type EntityId,
  type EntityStore,
  ITEM_KEY_LENGTH_MAX,
  type Item,
  type ItemId,
  type ItemRange,
  type OpenEntityStore,
} from './entity-store.ts';
import { available, storeError } from './errors.ts';
import { decodeIdentity, encodeIdentity, IDENTITY } from './identity.ts';
import { Intake } from './postgres-intake.ts';
import { openPresence } from './postgres-presence.ts';
import { sequenceCheck } from './postgres-sequence.ts';
import { ServerWatch } from './postgres-server.ts';
import { openStaging } from './postgres-staging.ts';
import { type SaveStatements, type Statements, statements } from './postgres-statements.ts';
import { findStore, prepareTables, type Query } from './postgres-tables.ts';
import { ReadQueue } from './read-queue.ts';
import { textBytes, textBytesAfter, textOf } from './text-bytes.ts';

/** Options of the PostgreSQL store. Other properties are passed to `pg.Pool`. */
export interface PostgresStoreOptions extends PostgresConnectionOptions {
  /** The name of the table of records, and the prefix of the others. @default 'troupe_entities' */
  readonly table?: string;
  /** Whether to create the store if it does not exist. @default true */
  readonly create?: boolean;
}

interface Database {
  readonly sql: Statements;
  readonly query: Query;
  readonly prepared: Query;
  readonly reads: ReadQueue;
  readonly server: ServerWatch;
  /** The `ctid` of the rows of recent small saves, by `type/key`. */
  readonly addresses: Map<string, string>;
  checkSequence?: () => Promise<void>;
  close(): Promise<void>;
}

/** The most reads of each kind in one statement. */
const BATCH_MAX = {
  records: threshold('entity.postgres-store.batchRecords', 256, [1, 2, 5]),
  items: threshold('entity.postgres-store.batchItems', 1_024, [1, 2, 5]),
  ranges: threshold('entity.postgres-store.batchRanges', 32, [1, 2, 5]),
} as const;
/** The most changes in a save with a cached plan, whose joins may take quadratic time. */
const PREPARED_CHANGES_MAX = threshold('entity.postgres-store.preparedChangesMax', 16, [1]);
const ADDRESSES_MAX = threshold('entity.postgres-store.addressesMax', 4_096, [1, 2, 5]);
/** A script may erase entities and exit, so closing waits for this many statements that delete their items. */
const CLOSING_SWEEPS_MAX = 250;
/** The role lacks a privilege, or the server is read-only. */
const DENIALS = ['42501', '25006'];
/** Sorts after every item key. */
const LAST = Buffer.alloc(2 * ITEM_KEY_LENGTH_MAX + 1, 0xff);

/**
 * @throws TROUPE_ENTITY_STORE_CLIENT_MISSING, TROUPE_ENTITY_STORE_UNAVAILABLE, TROUPE_ENTITY_STORE_VERSION,
 * TROUPE_STORAGE_MISSING
 */
export async function postgresStore(
  { table = 'troupe_entities', create = true, ...pooling }: PostgresStoreOptions,
  log: Logger,
  beforeOpen: (connections: Connections, query: Query) => Promise<void>,
): Promise<OpenEntityStore> {
  mustBeTableName('the table of the PostgreSQL store', table);
  if (typeof create !== 'boolean') throw optionInvalid('create', 'true or false', create);
  const connections = await Connections.open(pooling, {
    log,
    readsCommitted: true,
    clientMissing: (message, cause) => storeError('TROUPE_ENTITY_STORE_CLIENT_MISSING', message, {}, cause),
  });
  const query: Query = (text, ...values) => available('PostgreSQL', () => connections.query(text, ...values));
  const prepared: Query = (text, ...values) => available('PostgreSQL', () => connections.prepared(text, ...values));
  try {
    await beforeOpen(connections, query);
    const server = await openRecords(query, table, create, log);
    const reads = new ReadQueue(Math.ceil(connections.size / 2));
    const db: Database = {
      sql: statements(table),
      query: loggingDenials(query, log),
      prepared: loggingDenials(prepared, log),
      reads,
      server,
      addresses: new Map(),
      close: () => connections.close(),
    };
    // A role that may only use the tables of an earlier release keeps working, without the later features.
    const staging = await openStaging(query, table, server).catch(mustBeDenial);
    if (staging) db.checkSequence = sequenceCheck(query, staging.target.table, server, log);
    await db.checkSequence?.();
    const presence = await openPresence(query, table).catch(mustBeDenial);
    const store = { ...recordStore(db), ...(staging && { staging }), ...(presence && { presence }) };
    try {
      await prepareTables(query, table, 'items');
    } catch (err) {
      mustBeDenial(err);
      const message = `Entities cannot use collections, because the PostgreSQL role may not create or read their tables. Start once with a role that may, and grant access to the tables and the sequence ${table}_*.`;
      log.warn({ err }, message);
      return store;
    }
    if (staging) [staging.intake, staging.target.hasIntake] = [new Intake(db.query, table), true];
    return { ...store, ...itemReads(db), ...itemWrites(db, log) };
  } catch (error) {
    await connections.close();
    throw error;
  }
}

/** Logs each denial once. The caller of a failed save learns only that its outcome is unknown. */
function loggingDenials(query: Query, log: Logger): Query {
  const logged = new Set<string>();
  return <Row>(text: string, ...values: unknown[]) =>
    query<Row>(text, ...values).catch((err: Error) => {
      if (DENIALS.includes(sqlStateOf(err) ?? '') && !logged.has(err.message)) {
        logged.add(err.message);
        log.error(
          { err },
          "PostgreSQL denied a statement. Connect to the primary, and grant access to the store's tables and sequence.",
        );
      }
      throw err;
    });
}

function mustBeDenial(error: unknown): undefined {
  if (!DENIALS.includes(sqlStateOf(error) ?? '')) throw error;
}

async function openRecords(query: Query, table: string, create: boolean, log: Logger): Promise<ServerWatch> {
  const { isFound, database, server } = await findStore(query, table);
  if (!isFound && !create) {
    const message = `The PostgreSQL database '${database}' has no store '${table}', and create is false. Check the connection, the table and the search_path.`;
    throw createError('TROUPE_STORAGE_MISSING', message, { database, table });
  }
  await prepareTables(query, table, 'records');
  if (!isFound) log.info({ database, table }, STORE_NOTICES.created);
  return new ServerWatch(server);
}

function recordStore(db: Database): OpenEntityStore {
  const { sql, reads, server } = db;
  const read: Query = (text, ...values) => reads.single(() => db.query(text, ...values));
  const load = reads.batched(BATCH_MAX.records.value, (ids: readonly EntityId[]) => valuesOf(db.query, sql.load, ids));
  const epochs = async (text: string, shards: readonly number[]): Promise<number[]> => {
    const rows = await db.query<{ shard: number; epoch: string; server: string }>(text, shards);
    server.observe(rows[0]?.server);
    if (text === sql.claim) {
      await db.checkSequence?.();
      for (const row of rows) server.onClaimed(row.shard, row.server);
    }
    const byShard = new Map(rows.map(({ shard, epoch }) => [shard, Number(epoch)]));
    return shards.map((shard) => byShard.get(shard) as number);
  };
  return {
    acceptsAnyType: true,
    isExclusive: false,
    onRestart: (listener) => void (server.onChange = listener),
    onBorrowed(shards) {
      for (const shard of shards) server.onClaimed(shard, server.current);
    },
    async identify(proposed) {
      await db.query(sql.insert, textBytes(IDENTITY.type), textBytes(IDENTITY.key), encodeIdentity(proposed));
      return decodeIdentity((await load(IDENTITY)) as Uint8Array);
    },
    claim: (shards) => epochs(sql.claim, shards),
    epochs: (shards) => epochs(sql.epochs, shards),
    load: (ids) => Promise.all(ids.map(load)),
    loadFirst: (ids) => valuesOf(read, sql.load, ids),
    loadStarts: (ids, length) => valuesOf(read, sql.loadStarts, ids, length),
    save: (changes) => save(db, sql.save, changes),
    async due(shards, until, limit) {
      const rows = await read<{ type: Buffer; key: Buffer; due: Buffer }>(sql.due, shards, until, limit);
      return rows.map((row) => ({ type: textOf(row.type), key: textOf(row.key), dueAt: row.due.readDoubleBE() }));
    },
    async keys(type, after, limit) {
      const first = after === undefined ? Buffer.alloc(0) : nextKey(textBytes(after));
      return (await read<{ key: Buffer }>(sql.keys, textBytes(type), first, limit)).map(({ key }) => textOf(key));
    },
    close: () => db.close(),
  };
}

function itemReads({ sql, query, reads }: Database): Required<Pick<EntityStore, 'loadItems' | 'listItems'>> {
  const load = reads.batched(BATCH_MAX.items.value, (ids: readonly ItemId[]) =>
    valuesOf(query, sql.loadItems, ids, textColumn(ids.map(({ item }) => item))),
  );
  const lister = (text: string): ((range: ItemRange) => Promise<Item[]>) =>
    reads.batched(BATCH_MAX.ranges.value, (ranges: readonly ItemRange[]) => pagesOf(query, text, ranges));
  const [list, listReverse] = [lister(sql.listItems), lister(sql.listItemsReverse)];
  return {
    loadItems: (ids) => Promise.all(ids.map(load)),
    listItems: (range) => (range.reverse ? listReverse(range) : list(range)),
  };
}

async function valuesOf(
  query: Query,
  text: string,
  ids: readonly EntityId[],
  ...more: unknown[]
): Promise<(Uint8Array | undefined)[]> {
  const rows = await query<{ value: Buffer | null }>(text, ...idColumns(ids), ...more);
  return rows.map(({ value }) => value ?? undefined);
}

async function pagesOf(query: Query, text: string, ranges: readonly ItemRange[]): Promise<Item[][]> {
  const limits = ranges.map(({ limit }) => limit);
  const rows = await query<{ position: string; key: Buffer | null; value: Buffer }>(
    text,
    ...idColumns(ranges),
    textColumn(ranges.map(({ start = '' }) => start)),
    byteaArray(ranges.map(({ end }) => (end === undefined ? LAST : textBytes(end)))),
    limits,
    ranges.map(({ bytes }) => Math.max(bytes, 1)),
    Math.max(...limits),
  );
  const pages: Item[][] = [];
  for (const { position, key, value } of rows) {
    const page = (pages[Number(position) - 1] ??= []);
    if (key !== null) page.push([textOf(key), value]);
  }
  return pages;
}

function itemWrites(db: Database, log: Logger): Pick<EntityStore, 'save' | 'close'> {
  const { sql } = db;
  let needsSweep = true;
  let isClosing = false;
  let sweepsLeft = CLOSING_SWEEPS_MAX;
  /** Deletes the items of dropped collections. After a failure, the next save starts it again. */
  async function sweep(): Promise<void> {
    try {
      while (needsSweep && !(isClosing && sweepsLeft-- <= 0)) {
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
      const cleared = changes.flatMap((change, index) => (clearsItems(change) ? [index + 1] : []));
      const items = changes.flatMap(({ record, items = [] }, index) =>
        record === undefined ? [] : items.map(([key, value]) => ({ position: index + 1, key, value })),
      );
      const columns = [
        items.map(({ position }) => position),
        textColumn(items.map(({ key }) => key)),
        byteaArray(items.map(({ value }) => value)),
      ];
      const isPlain = cleared.length + items.length === 0;
      try {
        return await (isPlain ? save(db, sql.save, changes) : save(db, sql.saveItems, changes, cleared, ...columns));
      } finally {
        // An index row has no items, and every run deletes one.
        needsSweep ||= changes.some((change) => clearsItems(change) && !change.type.includes('#'));
        if (needsSweep && !isClosing) sweeping ??= sweep();
      }
    },
    async close() {
      isClosing = true;
      await sweeping;
      if (sweepsLeft < 0) log.warn({}, 'some items of erased entities remain, and the next start deletes them');
      await db.close();
    },
  };
}

async function save(
  db: Database,
  forms: SaveStatements,
  changes: readonly EntityChange[],
  ...more: unknown[]
): Promise<number[]> {
  const { server, addresses } = db;
  server.mustBeUnchanged(changes);
  const staged = stagedColumns(changes);
  const { few, many } = staged.length > 0 ? forms.staging : forms.plain;
  const ids =
    changes.length <= PREPARED_CHANGES_MAX.value ? changes.map(({ type, key }) => `${type}/${key}`) : undefined;
  const [query, text] = ids === undefined ? [db.query, many] : [db.prepared, few];
  const rows = await query<{ position: string; server: string; address: string | null }>(
    text,
    ...idColumns(changes),
    changes.map(({ shard }) => shard),
    changes.map(({ epoch }) => epoch),
    byteaArray(changes.map(({ record }) => record)),
    changes.map(({ dueAt }) => dueAt ?? null),
    byteaArray(changes.map(({ expected }) => expected)),
    server.current,
    ...more,
    ...staged,
    ...(ids === undefined ? [] : [ids.map((id) => addresses.get(id) ?? null)]),
  );
  if (addresses.size >= ADDRESSES_MAX.value) addresses.clear();
  for (const { position, address } of rows)
    if (address !== null) addresses.set(ids?.[Number(position) - 1] as string, address);
  const fenced = rows.filter(({ address }) => address === null);
  server.observe(fenced[0]?.server);
  server.mustBeUnchanged(changes);
  return fenced.map(({ position }) => Number(position) - 1);
}

function stagedColumns(changes: readonly EntityChange[]): unknown[] {
  const rows = changes.flatMap(({ type, staged = [], taken = [] }, index) => [
    ...staged.map(([to, random, message]) => [index + 1, to, null, random, message] as const),
    ...taken.map((id) => [index + 1, type, ...id, undefined] as const),
  ]);
  if (rows.length === 0) return [];
  return [...[0, 1, 2, 3].map((column) => rows.map((row) => row[column])), byteaArray(rows.map((row) => row[4]))];
}

const textColumn = (texts: readonly string[]): Uint8Array => byteaArray(texts.map((text) => textBytesAfter(0, text)));

const idColumns = (ids: readonly EntityId[]): Uint8Array[] => [
  textColumn(ids.map(({ type }) => type)),
  textColumn(ids.map(({ key }) => key)),
];
