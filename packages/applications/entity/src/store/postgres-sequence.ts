/**
 * Keeps new rows of the staging table behind those that are waiting. Logical replication copies the rows to another
 * server, but not the value of the sequence that numbers them.
 */

import type { Logger } from '@troupe/actors';
import { quoted, sqlStateOf } from '@troupe/postgres/internal';
import type { ServerWatch } from './postgres-server.ts';
import type { Query } from './postgres-tables.ts';

const [DENIED, READ_ONLY] = ['42501', '25006'];

/** Returns a function that raises the sequence above the table's rows if necessary, once for each run of a server. */
export function sequenceCheck(query: Query, table: string, server: ServerWatch, log: Logger): () => Promise<void> {
  const sequence = `pg_get_serial_sequence(${quoted(table)}, 'position')`;
  // A temporary row reads the sequence without a privilege on it. It is numbered after the rows that its statement sees.
  const text = `SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SELECT pg_advisory_xact_lock(hashtext(${quoted(table)}), 0);
    INSERT INTO ${table} (type, random, message) SELECT '', max(position), '' FROM ${table} HAVING count(*) > 0;
    WITH probe AS (DELETE FROM ${table} WHERE type = '' RETURNING position, random::bigint AS last)
    SELECT setval(${sequence}, last) FROM probe WHERE position <= last`;
  let checked: string | undefined;
  return async () => {
    const { current } = server;
    if (checked === current) return;
    await query(text).catch((err: unknown) => {
      if (sqlStateOf(err) === READ_ONLY) return;
      if (sqlStateOf(err) !== DENIED) throw err;
      const message = `New jobs and events may overtake waiting ones, because this role cannot raise the sequence of ${table}. As its owner, run: SELECT setval(${sequence}, max(position)) FROM ${table}`;
      log.error({ err }, message);
    });
    checked = current;
  };
}
