/**
 * The SQL of the PostgreSQL store.
 *
 * Each operation is one statement, so a paused process holds no lock, and a pooler may give it any connection. A save
 * locks its shards' rows in share mode and a claim locks them exclusively, both in shard order. A claim therefore waits
 * for saves in progress, and later saves see its epoch.
 *
 * Items are stored under the number of their collection, which is never reused. Clearing a collection only moves its
 * number to the table of dropped ones, and `sweep` deletes their items a few at a time.
 */

import { SHARDS } from './entity-store.ts';

/** The formats of the tables of records, and of the tables of collections. */
export const FORMAT = 1;
export const ITEMS_FORMAT = 1;
const SWEEP_ROWS = 2_000;

/** Makes the statement's own commit wait for the disk, even where `synchronous_commit` is off. */
const DURABLY = `CASE WHEN current_setting('synchronous_commit') = 'off' THEN set_config('synchronous_commit', 'on', true) END`;

export type Statements = Readonly<
  Record<
    | 'create'
    | 'createItems'
    | 'format'
    | 'itemsFormat'
    | 'claim'
    | 'epochs'
    | 'load'
    | 'save'
    | 'saveItems'
    | 'due'
    | 'keys'
    | 'loadItems'
    | 'listItems'
    | 'listItemsReverse'
    | 'sweep',
    string
  >
>;

export function statements(table: string): Statements {
  const [shards, collections, items, dropped] = ['shards', 'collections', 'items', 'dropped'].map(
    (suffix) => `${table}_${suffix}`,
  );
  // The advisory lock keeps processes that start together from creating the tables twice.
  const createOnce = (formatTable: string, format: number, tables: string): string => `DO $$ BEGIN
      PERFORM pg_advisory_xact_lock(hashtext('${table}'));
      IF to_regclass('${formatTable}') IS NULL THEN
        CREATE TABLE ${formatTable} AS SELECT ${format} AS format;
        ${tables}
      END IF;
    END $$`;
  const save = (more: string): string => `WITH latest AS MATERIALIZED (
        SELECT shard, epoch, ${DURABLY} FROM ${shards} WHERE shard = ANY($3) ORDER BY shard FOR SHARE),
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
      ${more}
      SELECT position FROM change WHERE NOT is_current ORDER BY position`;
  // `octet_length` does not read a large value, so only the values of the page are fetched.
  const list = (order: string): string => `SELECT key, value FROM (
        SELECT key, value, sum(octet_length(value)) OVER (ORDER BY key ${order}) - octet_length(value) AS bytes_before
        FROM (
          SELECT key, value FROM ${items}
          WHERE collection = (SELECT collection FROM ${collections} WHERE type = $1 AND key = $2) AND key >= $3 AND key < $4
          ORDER BY key ${order} LIMIT $5) AS candidate) AS page
      WHERE bytes_before < $6 ORDER BY key ${order}`;
  return {
    create: createOnce(
      `${table}_format`,
      FORMAT,
      `CREATE TABLE ${shards} (shard integer PRIMARY KEY, epoch bigint NOT NULL);
        INSERT INTO ${shards} SELECT generate_series(0, ${SHARDS - 1}), 0;
        CREATE TABLE "${table}" (
          type bytea, key bytea, shard integer NOT NULL, record bytea NOT NULL, due_at float8, PRIMARY KEY (type, key));
        CREATE INDEX ON "${table}" (due_at) WHERE due_at IS NOT NULL;`,
    ),
    createItems: createOnce(
      `${table}_item_version`,
      ITEMS_FORMAT,
      `CREATE TABLE ${collections} (type bytea, key bytea, collection bigint NOT NULL, PRIMARY KEY (type, key));
        CREATE SEQUENCE ${table}_numbers OWNED BY ${collections}.collection;
        CREATE TABLE ${items} (collection bigint, key bytea, value bytea NOT NULL, PRIMARY KEY (collection, key));
        CREATE TABLE ${dropped} (collection bigint PRIMARY KEY);`,
    ),
    format: `SELECT format FROM ${table}_format`,
    itemsFormat: `SELECT format FROM ${table}_item_version`,
    claim: `UPDATE ${shards} SET epoch = epoch + 1
      WHERE shard IN (SELECT shard FROM ${shards} WHERE shard = ANY($1) ORDER BY shard FOR UPDATE)
      RETURNING shard, epoch, ${DURABLY}`,
    epochs: `SELECT shard, epoch FROM ${shards} WHERE shard = ANY($1)`,
    load: `SELECT record FROM unnest($1::bytea[], $2::bytea[]) WITH ORDINALITY AS id (type, key, position)
      LEFT JOIN "${table}" USING (type, key) ORDER BY position`,
    save: save(''),
    // $7 has the positions of the changes that clear a collection. $8 to $10 are the items, with their changes' positions.
    saveItems: save(`,
      touched AS MATERIALIZED (
        SELECT position, type, key, collection AS before, CASE
          WHEN collection IS NOT NULL AND position <> ALL($7::bigint[]) THEN collection
          WHEN position IN (SELECT unnest($8::bigint[])) THEN nextval('${table}_numbers') END AS after
        FROM change LEFT JOIN ${collections} USING (type, key) WHERE is_current),
      drop_old AS (
        INSERT INTO ${dropped} SELECT before FROM touched WHERE before IS NOT NULL AND before IS DISTINCT FROM after),
      unlink AS (
        DELETE FROM ${collections} AS old USING touched
        WHERE after IS NULL AND old.type = touched.type AND old.key = touched.key),
      link AS (
        INSERT INTO ${collections} SELECT type, key, after FROM touched WHERE after IS NOT NULL AND after IS DISTINCT FROM before
        ON CONFLICT (type, key) DO UPDATE SET collection = excluded.collection),
      item AS MATERIALIZED (
        SELECT after AS collection, given.key, value
        FROM unnest($8::bigint[], $9::bytea[], $10::bytea[]) AS given (position, key, value) JOIN touched USING (position)),
      delete_items AS (
        DELETE FROM ${items} AS old USING item
        WHERE item.value IS NULL AND old.collection = item.collection AND old.key = item.key),
      put_items AS (
        INSERT INTO ${items} SELECT collection, key, value FROM item WHERE value IS NOT NULL
        ON CONFLICT (collection, key) DO UPDATE SET value = excluded.value)`),
    due: `SELECT type, key, due_at FROM "${table}" WHERE shard = ANY($1) AND due_at <= $2 ORDER BY due_at LIMIT $3`,
    keys: `SELECT key FROM "${table}" WHERE type = $1 AND key >= $2 ORDER BY key LIMIT $3`,
    loadItems: `SELECT value FROM unnest($1::bytea[], $2::bytea[], $3::bytea[]) WITH ORDINALITY AS id (type, key, item, position)
      LEFT JOIN ${collections} AS owner USING (type, key)
      LEFT JOIN ${items} AS stored ON stored.collection = owner.collection AND stored.key = id.item ORDER BY position`,
    listItems: list('ASC'),
    listItemsReverse: list('DESC'),
    // It returns no row when nothing was left to do.
    sweep: `WITH next AS MATERIALIZED (SELECT collection FROM ${dropped} ORDER BY collection LIMIT 100 FOR UPDATE SKIP LOCKED),
      deleted AS (
        DELETE FROM ${items} WHERE ctid = ANY(ARRAY(
          SELECT found.ctid FROM next, LATERAL (
            SELECT ctid FROM ${items} WHERE collection = next.collection ORDER BY key LIMIT ${SWEEP_ROWS}) AS found
          LIMIT ${SWEEP_ROWS}))),
      done AS (
        DELETE FROM ${dropped} AS old USING next WHERE old.collection = next.collection
        AND (SELECT key FROM ${items} WHERE collection = next.collection ORDER BY key LIMIT 1) IS NULL)
      SELECT FROM next LIMIT 1`,
  };
}
