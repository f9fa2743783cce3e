/**
 * An entity store in PostgreSQL, which any number of processes can share.
 *
 * Each operation is one statement, so a paused process holds no lock. A save locks its shards' rows in share mode and a
 * claim locks them exclusively, both in shard order. A claim therefore waits for saves in progress, and later saves see
 * its epoch.
 */

import { optionInvalid } from '@troupe/actors';
import type { Pool } from 'pg';
import { type OpenEntityStore, SHARDS } from './entity-store.ts';
import { available, storeError } from './errors.ts';
import { textBytes, textOf } from './text-bytes.ts';

/** Options of the PostgreSQL store. Other properties are passed to `pg.Pool`. */
export interface PostgresStoreOptions {
  /** The server and database. By default, `pg` reads the `PG*` environment variables. */
  readonly connectionString?: string;
  /** The name of the table of records, and the prefix of two others. @default 'troupe_entities' */
  readonly table?: string;
  readonly [poolOption: string]: unknown;
}

const FORMAT = 1;
const POOL_DEFAULTS = { max: 4, connectionTimeoutMillis: 5_000, query_timeout: 5_000, statement_timeout: 5_000 };

/** @throws TROUPE_ENTITY_STORE_CLIENT_MISSING, TROUPE_ENTITY_STORE_UNAVAILABLE, TROUPE_ENTITY_STORE_VERSION */
export async function postgresStore({
  table = 'troupe_entities',
  ...pooling
}: PostgresStoreOptions): Promise<OpenEntityStore> {
  if (typeof table !== 'string' || !/^[a-z_][a-z0-9_]{0,47}$/.test(table))
    throw optionInvalid(
      'the table of the PostgreSQL store',
      'up to 48 lowercase letters, digits or underscores',
      table,
    );
  const pg = await import('pg').catch((cause: unknown) => {
    throw storeError(
      'TROUPE_ENTITY_STORE_CLIENT_MISSING',
      'Cannot load the pg package. Run npm install pg.',
      {},
      cause,
    );
  });
  const pool = new pg.default.Pool({ ...POOL_DEFAULTS, ...pooling });
  // The pool replaces an idle connection that breaks. Without a listener, its error would end the process.
  pool.on('error', () => {});
  const sql = statements(table);
  const query = <Row>(name: Exclude<keyof typeof sql, 'create'>, ...values: unknown[]): Promise<Row[]> =>
    available('PostgreSQL', async () => (await pool.query({ text: sql[name], values })).rows as Row[]);
  await prepare(pool, sql.create, table);
  const epochs = async (name: 'claim' | 'epochs', shards: readonly number[]): Promise<number[]> => {
    const rows = await query<{ shard: number; epoch: string }>(name, shards);
    const byShard = new Map(rows.map(({ shard, epoch }) => [shard, Number(epoch)]));
    return shards.map((shard) => byShard.get(shard) as number);
  };
  return {
    isExclusive: false,
    claim: (shards) => epochs('claim', shards),
    epochs: (shards) => epochs('epochs', shards),
    async load(ids) {
      const [types, keys] = [ids.map(({ type }) => textBytes(type)), ids.map(({ key }) => textBytes(key))];
      return (await query<{ record: Buffer | null }>('load', types, keys)).map(({ record }) => record ?? undefined);
    },
    async save(changes) {
      const fenced = await query<{ position: string }>(
        'save',
        changes.map(({ type }) => textBytes(type)),
        changes.map(({ key }) => textBytes(key)),
        changes.map(({ shard }) => shard),
        changes.map(({ epoch }) => epoch),
        changes.map(({ record }) => (record === undefined ? null : Buffer.from(record))),
        changes.map(({ dueAt }) => dueAt ?? null),
      );
      return fenced.map(({ position }) => Number(position) - 1);
    },
    async due(shards, until, limit) {
      const rows = await query<{ type: Buffer; key: Buffer; due_at: number }>('due', shards, until, limit);
      return rows.map((row) => ({ type: textOf(row.type), key: textOf(row.key), dueAt: row.due_at }));
    },
    async keys(type, after, limit) {
      // A zero byte makes the smallest key that sorts after `after`.
      const first = after === undefined ? Buffer.alloc(0) : Buffer.concat([textBytes(after), Buffer.alloc(1)]);
      return (await query<{ key: Buffer }>('keys', textBytes(type), first, limit)).map(({ key }) => textOf(key));
    },
    close: () => pool.end(),
  };
}

/** Creates the tables if necessary, and checks their format. Closes the pool if that fails. */
async function prepare(pool: Pool, create: string, table: string): Promise<void> {
  try {
    const format = await available('PostgreSQL', async () => {
      await pool.query(create);
      return (await pool.query(`SELECT format FROM ${table}_format`)).rows[0]?.format;
    });
    if (format !== FORMAT)
      throw storeError(
        'TROUPE_ENTITY_STORE_VERSION',
        `The table ${table} has format ${format}, but this version reads format ${FORMAT}. Use the version that created it.`,
      );
  } catch (error) {
    await pool.end();
    throw error;
  }
}

function statements(
  table: string,
): Readonly<Record<'create' | 'claim' | 'epochs' | 'load' | 'save' | 'due' | 'keys', string>> {
  const shards = `${table}_shards`;
  return {
    // The advisory lock keeps processes that start together from creating the tables twice.
    create: `DO $$ BEGIN
      PERFORM pg_advisory_xact_lock(hashtext('${table}'));
      IF to_regclass('${table}_format') IS NULL THEN
        CREATE TABLE ${table}_format AS SELECT ${FORMAT} AS format;
        CREATE TABLE ${shards} (shard integer PRIMARY KEY, epoch bigint NOT NULL);
        INSERT INTO ${shards} SELECT generate_series(0, ${SHARDS - 1}), 0;
        CREATE TABLE "${table}" (
          type bytea, key bytea, shard integer NOT NULL, record bytea NOT NULL, due_at float8, PRIMARY KEY (type, key));
        CREATE INDEX ON "${table}" (due_at) WHERE due_at IS NOT NULL;
      END IF;
    END $$`,
    claim: `UPDATE ${shards} SET epoch = epoch + 1
      WHERE shard IN (SELECT shard FROM ${shards} WHERE shard = ANY($1) ORDER BY shard FOR UPDATE)
      RETURNING shard, epoch`,
    epochs: `SELECT shard, epoch FROM ${shards} WHERE shard = ANY($1)`,
    load: `SELECT record FROM unnest($1::bytea[], $2::bytea[]) WITH ORDINALITY AS id (type, key, position)
      LEFT JOIN "${table}" USING (type, key) ORDER BY position`,
    save: `WITH latest AS MATERIALIZED (SELECT shard, epoch FROM ${shards} WHERE shard = ANY($3) ORDER BY shard FOR SHARE),
      change AS MATERIALIZED (
        SELECT given.*, given.epoch = latest.epoch AS is_current
        FROM unnest($1::bytea[], $2::bytea[], $3::integer[], $4::bigint[], $5::bytea[], $6::float8[])
          WITH ORDINALITY AS given (type, key, shard, epoch, record, due_at, position)
        JOIN latest USING (shard)),
      erased AS (
        DELETE FROM "${table}" AS old USING change
        WHERE is_current AND change.record IS NULL AND old.type = change.type AND old.key = change.key),
      written AS (
        INSERT INTO "${table}" SELECT type, key, shard, record, due_at FROM change WHERE is_current AND record IS NOT NULL
        ON CONFLICT (type, key) DO UPDATE SET record = excluded.record, due_at = excluded.due_at)
      SELECT position FROM change WHERE NOT is_current ORDER BY position`,
    due: `SELECT type, key, due_at FROM "${table}" WHERE shard = ANY($1) AND due_at <= $2 ORDER BY due_at LIMIT $3`,
    keys: `SELECT key FROM "${table}" WHERE type = $1 AND key >= $2 ORDER BY key LIMIT $3`,
  };
}
