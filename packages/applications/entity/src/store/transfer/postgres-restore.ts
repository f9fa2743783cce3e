/**
 * Creates a PostgreSQL store from rows. One transaction creates and fills the tables, so a kill leaves none. The table
 * `PREFIX_restored` records the restore, so that other processes and later starts open its result.
 */

import { STORE_NOTICES } from '@troupe/actors/internal';
import { byteaArray, type Connections, DURABLY } from '@troupe/postgres/internal';
import { type ClientHost, createError } from '@troupe/service-kit';
import { afterNumber, numberOf, Tag } from '../embedded-rows.ts';
import { DIRECT } from '../postgres-intake.ts';
import { findStore, prepareTables, type Query } from '../postgres-tables.ts';
import type { Restore } from '../restore.ts';
import { textBytes } from '../text-bytes.ts';
import { begin } from './postgres-transaction.ts';
import { idOf, type Row, recordOf, STAGED, shardOfRecord, stagedOf } from './rows.ts';

const FORMAT = 1;
/** How long a process waits before it asks again whether another one has finished the restore, in milliseconds. */
const LOCK_POLL = 200;

/** @throws (rejects) TROUPE_RESTORE_MISMATCH, TROUPE_ENTITY_STORE_UNAVAILABLE, and the errors of the source */
export async function restorePostgres(
  host: ClientHost,
  connections: Connections,
  table: string,
  restore: Restore,
): Promise<void> {
  await using transaction = await begin(connections, 'ISOLATION LEVEL READ COMMITTED');
  const { query } = transaction;
  // `prepareTables` takes the same lock, so a start without the option cannot create an empty store meanwhile.
  while ((await query('SELECT WHERE pg_try_advisory_xact_lock(hashtext($1))', table)).length === 0)
    await query('SELECT pg_sleep($1)', LOCK_POLL / 1_000);
  // A lock on a table makes the session discard its cached lookups of names.
  await query('SELECT FROM pg_catalog.pg_am');
  const { isFound, database } = await findStore(query, table);
  if (isFound) return await mustBeRestored(query, table, restore);
  for (const group of ['records', 'items', 'staged'] as const) await prepareTables(query, table, group);
  await restore.counters.chooseTime(host);
  for await (const page of restore.rows()) await insert(query, table, page, restore.counters.raise);
  await query(
    `SELECT setval(pg_get_serial_sequence('${table}_staged', 'position'), max(position)) FROM ${table}_staged`,
  );
  await query(`CREATE TABLE ${table}_restored AS SELECT ${FORMAT} AS format, $1::text AS restore`, restore.id);
  await query(`ANALYZE "${table}", ${table}_collections, ${table}_items; SELECT ${DURABLY}`);
  await transaction.commit();
  host.log.info({ database, table, backup: restore.file }, STORE_NOTICES.restored);
}

async function mustBeRestored(query: Query, table: string, { file, id }: Restore): Promise<void> {
  const hasMarker = (await query('SELECT WHERE to_regclass($1) IS NOT NULL', `${table}_restored`)).length > 0;
  if (hasMarker && (await query(`SELECT FROM ${table}_restored WHERE restore = $1`, id)).length > 0) return;
  const message = `Cannot restore ${file}: the PostgreSQL store '${table}' holds other data, and a restore never overwrites data. Use another table or database.`;
  throw createError('TROUPE_RESTORE_MISMATCH', message, { file, table });
}

async function insert(
  query: Query,
  table: string,
  page: readonly Row[],
  raise: (epoch: number) => number,
): Promise<void> {
  const tagged = (tag: number): Row[] => page.filter(([key]) => key[0] === tag);
  /** Runs a statement with one array for each column. */
  const write = async <T>(rows: readonly T[], text: string, ...columns: ((row: T) => unknown)[]): Promise<void> => {
    if (rows.length === 0) return;
    const arrays = columns.map((column) => rows.map(column));
    await query(text, ...arrays.map((array) => (array[0] instanceof Uint8Array ? byteaArray(array as never) : array)));
  };
  const records = tagged(Tag.Entity).map(recordOf);
  await write(
    tagged(Tag.Epoch),
    `UPDATE ${table}_shards AS old SET epoch = given.epoch
      FROM unnest($1::integer[], $2::bigint[]) AS given (shard, epoch) WHERE old.shard = given.shard`,
    ([key]) => key[1],
    ([, value]) => raise(value.readDoubleBE()),
  );
  await write(
    records.filter(({ type }) => type !== STAGED),
    `INSERT INTO "${table}" (type, key, shard, record, due_at)
      SELECT * FROM unnest($1::bytea[], $2::bytea[], $3::integer[], $4::bytea[], $5::float8[])`,
    ({ type }) => textBytes(type),
    ({ key }) => textBytes(key),
    shardOfRecord,
    ({ record }) => record,
    ({ dueAt }) => dueAt ?? null,
  );
  await write(
    records.filter(({ type }) => type === STAGED).map(({ key, record }) => ({ ...stagedOf(key), record })),
    `INSERT INTO ${table}_staged (type, position, random, message)
      SELECT * FROM unnest($1::text[], $2::bigint[], $3::text[], $4::bytea[])`,
    ({ type, id }) => (id[1].endsWith(DIRECT) ? type + DIRECT : type),
    ({ id }) => id[0],
    ({ id }) => id[1].replace(DIRECT, ''),
    ({ record }) => record,
  );
  // The store numbers new collections from its clock, far above these.
  await write(
    tagged(Tag.Collection),
    `INSERT INTO ${table}_collections (type, key, collection) SELECT * FROM unnest($1::bytea[], $2::bytea[], $3::bigint[])`,
    ([key]) => textBytes(idOf(key).type),
    ([key]) => textBytes(idOf(key).key),
    ([, value]) => numberOf(value, 0),
  );
  await write(
    tagged(Tag.Item),
    `INSERT INTO ${table}_items (collection, key, value) SELECT * FROM unnest($1::bigint[], $2::bytea[], $3::bytea[])`,
    ([key]) => numberOf(key),
    ([key]) => afterNumber(key),
    ([, value]) => value,
  );
  await write(tagged(Tag.Dropped), `INSERT INTO ${table}_dropped SELECT unnest($1::bigint[])`, ([key]) =>
    numberOf(key),
  );
}
