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

import { DURABLY } from '@troupe/postgres/internal';
import { threshold } from '@troupe/protocol/internal';
import { SERVER } from './postgres-server.ts';

const SWEEP_ROWS = threshold('entity.postgres-statements.sweepRows', 2_000, [1, 2, 5]);
/** The reply to a batch of reads ends after about this many bytes. */
const REPLY_BYTES = threshold('entity.postgres-statements.replyBytes', 2 ** 22, [1, 64, 1_024]);
/**
 * The server's time in milliseconds. A counter alone could repeat a number: a failover can lose the last claim of a
 * shard, and a copy of the tables, such as a logical replica, starts with a new sequence.
 */
const NOW = '(extract(epoch FROM clock_timestamp()) * 1000)::bigint';

/** An expression for the number of a new collection. */
export const NEW_COLLECTION = (table: string): string => `(${NOW} << 20) + nextval('${table}_numbers') % (1 << 20)`;

/** A restore raises epochs to the time in microseconds. They must still follow the clock afterwards. */
const EPOCH_UNIT = 'CASE WHEN epoch > 1e14 THEN 1000 ELSE 1 END';

/** Two forms of one statement. */
export interface SaveStatement {
  /** Is planned for the lengths of its arrays. */
  readonly many: string;
  /**
   * Takes the addresses of the rows as its last parameter. It hides its arrays in subqueries, because the server would
   * otherwise prefer a new plan for short arrays to its cached plan.
   */
  readonly few: string;
}

/** `staging` also takes the columns of staged rows, before the addresses. */
export type SaveStatements = Readonly<Record<'plain' | 'staging', SaveStatement>>;

/** Deletes the row that matches each row `id` of `source`. A join on the key could scan the whole index for each one. */
const deleteEach = (table: string, match: string, source: string): string => `DELETE FROM ${table} AS old
        USING (SELECT (SELECT ctid FROM ${table} WHERE ${match}) AS address FROM ${source} OFFSET 0) AS found
        WHERE old.ctid = address`;
const SAME_ROW = 'type = id.type AND position = id.position AND random = id.random';
const SAME_ENTITY = 'type = id.type AND key = id.key';

/**
 * `expected` is NULL for no check, and empty for no record.
 *
 * @param addresses The parameter with the last known `ctid` of each row. While an old snapshot keeps the earlier versions
 * of a row, its index entries lead through all of them. The statement then also returns the new addresses.
 */
function saveText(table: string, more: string, addresses: string | undefined): string {
  const endOf = (match: string): string => `(
          SELECT substring(old.record FROM octet_length(old.record) + 1 - greatest(octet_length(expected), 1))
          FROM "${table}" AS old WHERE ${match})`;
  const byKey = endOf('old.type = given.type AND old.key = given.key');
  // A rewrite of the table can put another row at the address.
  const found = `(SELECT ctid FROM (SELECT ctid, type, key FROM "${table}" WHERE ctid = given.last OFFSET 0) AS old
          WHERE old.type = given.type AND old.key = given.key)`;
  const columns = '$1::bytea[], $2::bytea[], $3::integer[], $4::bigint[], $5::bytea[], $6::float8[], $7::bytea[]';
  const names = 'type, key, shard, epoch, record, due_at, expected';
  const [end, given] =
    addresses === undefined
      ? [byKey, `unnest(${columns}) WITH ORDINALITY AS given (${names}, position)`]
      : [
          `CASE WHEN found IS NULL THEN ${byKey} ELSE ${endOf('ctid = found')} END`,
          `(SELECT *, ${found} AS found FROM unnest(${columns}, ${addresses}::tid[])
          WITH ORDINALITY AS given (${names}, last, position) OFFSET 0) AS given`,
        ];
  const upsert = `INSERT INTO "${table}" SELECT type, key, shard, record, due_at FROM change WHERE is_current AND record IS NOT NULL`;
  const onConflict = 'ON CONFLICT (type, key) DO UPDATE SET record = excluded.record, due_at = excluded.due_at';
  const writes =
    addresses === undefined
      ? `written AS (${upsert} ${onConflict})`
      : `updated AS (
        UPDATE "${table}" AS old SET record = change.record, due_at = change.due_at FROM change
        WHERE old.ctid = found AND is_current AND change.record IS NOT NULL RETURNING position, old.ctid AS address),
      written AS (${upsert} AND position NOT IN (SELECT position FROM updated) ${onConflict} RETURNING type, key, ctid AS address)`;
  const moved = `UNION ALL SELECT position, NULL, address FROM updated
      UNION ALL SELECT position, NULL, address FROM written JOIN change USING (type, key)`;
  return `WITH latest AS MATERIALIZED (
        SELECT shard, epoch, ${DURABLY} FROM ${table}_shards WHERE shard = ANY($3::integer[]) ORDER BY shard FOR SHARE),
      change AS MATERIALIZED (
        SELECT given.*, given.epoch = latest.epoch AND ${SERVER} = $8
          AND (expected IS NULL OR expected = coalesce(${end}, '')) AS is_current
        FROM ${given} JOIN latest USING (shard)),
      erased AS (${deleteEach(`"${table}"`, SAME_ENTITY, 'change AS id WHERE is_current AND record IS NULL')}),
      ${writes}
      ${more}
      SELECT position, ${SERVER} AS server, NULL::tid AS address FROM change WHERE NOT is_current
      ${addresses === undefined ? '' : moved} ORDER BY position`;
}

export type Statements = Readonly<
  Record<
    | 'claim'
    | 'epochs'
    | 'load'
    | 'loadStarts'
    | 'insert'
    | 'due'
    | 'keys'
    | 'loadItems'
    | 'listItems'
    | 'listItemsReverse'
    | 'sweep',
    string
  > &
    Record<'save' | 'saveItems', SaveStatements>
>;

export function statements(table: string): Statements {
  const [shards, collections, items, dropped] = ['shards', 'collections', 'items', 'dropped'].map(
    (suffix) => `${table}_${suffix}`,
  ) as [string, string, string, string];
  const forms = (more: string, addresses: string): SaveStatement => ({
    many: saveText(table, more, undefined),
    few: saveText(table, more, addresses).replaceAll(/\$\d+(::\w+\[\])/g, '(SELECT $&)$1'),
  });
  // A row with a position is deleted. The others get their positions in the order of the arrays.
  const staging = (at: number): string => `,
      staged AS MATERIALIZED (
        SELECT * FROM unnest($${at}::bigint[], $${at + 1}::text[], $${at + 2}::bigint[], $${at + 3}::text[], $${at + 4}::bytea[])
          WITH ORDINALITY AS given (owner, type, position, random, message, step)
        WHERE owner IN (SELECT position FROM change WHERE is_current)),
      take AS (${deleteEach(`${table}_staged`, SAME_ROW, 'staged AS id WHERE position IS NOT NULL')}),
      stage AS (
        INSERT INTO ${table}_staged (type, random, message)
        SELECT type, random, message FROM staged WHERE position IS NULL ORDER BY step)`;
  const save = (more: string, next: number): SaveStatements => ({
    plain: forms(more, `$${next}`),
    staging: forms(more + staging(next), `$${next + 5}`),
  });
  // `octet_length` does not read a large value, so only the values of the reply are fetched.
  const firstValues = (found: string): string => `SELECT value FROM (
        SELECT position, value, sum(octet_length(value)) OVER (ORDER BY position) AS total FROM (${found} OFFSET 0) AS found
      ) AS summed WHERE coalesce(total, 0) - coalesce(octet_length(value), 0) < ${REPLY_BYTES.value} ORDER BY position`;
  // Unlike a join, a subquery uses the index even while the table's statistics are out of date.
  const records = (value: string): string => `SELECT position,
        (SELECT ${value} FROM "${table}" WHERE type = id.type AND key = id.key) AS value
      FROM unnest($1::bytea[], $2::bytea[]) WITH ORDINALITY AS id (type, key, position)`;
  const collectionOfId = `(SELECT collection FROM ${collections} WHERE type = id.type AND key = id.key)`;
  // Each range that is answered has at least one row. That of an empty range has no key. $7 is the highest count,
  // because the planner needs a constant limit to choose the index.
  const list = (order: string): string => `SELECT position, key, value FROM (
        SELECT position, page.key, value,
          sum(octet_length(value)) OVER (ORDER BY position RANGE BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS total
        FROM unnest($1::bytea[], $2::bytea[], $3::bytea[], $4::bytea[], $5::bigint[], $6::bigint[])
          WITH ORDINALITY AS id (type, key, low, high, count, bytes, position)
        LEFT JOIN LATERAL (
          SELECT key, value, sum(octet_length(value)) OVER (ORDER BY key ${order}) - octet_length(value) AS bytes_before
          FROM (
            SELECT key, value FROM ${items} WHERE collection = ${collectionOfId} AND key >= low AND key < high
            ORDER BY key ${order} LIMIT $7) AS candidate
          ORDER BY key ${order} LIMIT count) AS page ON bytes_before < bytes) AS pages
      WHERE coalesce(total, 0) < ${REPLY_BYTES.value} ORDER BY position, key ${order}`;
  return {
    claim: `UPDATE ${shards} SET epoch = greatest(epoch + 1, ${NOW} * ${EPOCH_UNIT})
      WHERE shard IN (SELECT shard FROM ${shards} WHERE shard = ANY($1) ORDER BY shard FOR UPDATE)
      RETURNING shard, epoch, ${SERVER} AS server, ${DURABLY}`,
    epochs: `SELECT shard, epoch, ${SERVER} AS server FROM ${shards} WHERE shard = ANY($1)`,
    load: firstValues(records('record')),
    loadStarts: `${records('substring(record FOR $3)')} ORDER BY position`,
    insert: `INSERT INTO "${table}" VALUES ($1, $2, 0, $3) ON CONFLICT DO NOTHING RETURNING ${DURABLY}`,
    save: save('', 9),
    // $9 has the positions of the changes that clear a collection. $10 to $12 are the items, with their changes' positions.
    saveItems: save(
      `,
      touched AS MATERIALIZED (
        SELECT position, type, key, collection AS before, CASE
          WHEN collection IS NOT NULL AND position <> ALL($9::bigint[]) THEN collection
          WHEN position IN (SELECT unnest($10::bigint[])) THEN ${NEW_COLLECTION(table)} END AS after
        FROM (SELECT position, type, key, ${collectionOfId} FROM change AS id WHERE is_current OFFSET 0) AS found),
      drop_old AS (
        INSERT INTO ${dropped} SELECT before FROM touched WHERE before IS NOT NULL AND before IS DISTINCT FROM after),
      unlink AS (${deleteEach(collections, SAME_ENTITY, 'touched AS id WHERE after IS NULL')}),
      link AS (
        INSERT INTO ${collections} SELECT type, key, after FROM touched WHERE after IS NOT NULL AND after IS DISTINCT FROM before
        ON CONFLICT (type, key) DO UPDATE SET collection = excluded.collection),
      item AS MATERIALIZED (
        SELECT after AS collection, given.key, value
        FROM unnest($10::bigint[], $11::bytea[], $12::bytea[]) AS given (position, key, value) JOIN touched USING (position)),
      delete_items AS (
        ${deleteEach(items, 'collection = id.collection AND key = id.key', 'item AS id WHERE value IS NULL')}),
      put_items AS (
        INSERT INTO ${items} SELECT collection, key, value FROM item WHERE value IS NOT NULL
        ON CONFLICT (collection, key) DO UPDATE SET value = excluded.value)`,
      13,
    ),
    // The text of a float would be rounded according to the server's `extra_float_digits`.
    due: `SELECT type, key, float8send(due_at) AS due FROM "${table}" WHERE shard = ANY($1) AND due_at <= $2 ORDER BY due_at LIMIT $3`,
    keys: `SELECT key FROM "${table}" WHERE type = $1 AND key >= $2 ORDER BY key LIMIT $3`,
    loadItems: firstValues(`SELECT position,
        (SELECT value FROM ${items} WHERE collection = ${collectionOfId} AND key = id.item) AS value
      FROM unnest($1::bytea[], $2::bytea[], $3::bytea[]) WITH ORDINALITY AS id (type, key, item, position)`),
    listItems: list('ASC'),
    listItemsReverse: list('DESC'),
    // It returns no row when nothing was left to do.
    sweep: `WITH next AS MATERIALIZED (SELECT collection FROM ${dropped} ORDER BY collection LIMIT 100 FOR UPDATE SKIP LOCKED),
      deleted AS (
        DELETE FROM ${items} WHERE ctid = ANY(ARRAY(
          SELECT found.ctid FROM next, LATERAL (
            SELECT ctid FROM ${items} WHERE collection = next.collection ORDER BY key LIMIT ${SWEEP_ROWS.value}) AS found
          LIMIT ${SWEEP_ROWS.value}))),
      done AS (
        DELETE FROM ${dropped} AS old USING next WHERE old.collection = next.collection
        AND (SELECT key FROM ${items} WHERE collection = next.collection ORDER BY key LIMIT 1) IS NULL)
      SELECT FROM next LIMIT 1`,
  };
}
