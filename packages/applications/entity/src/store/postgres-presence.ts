/**
 * Shows which systems are running on a PostgreSQL store. Each keeps a row fresh. Safety does not depend on these rows.
 *
 * A row counts only while the session that wrote it exists, so a crashed system disappears immediately. Behind a pooler
 * the session outlives the system, and the row expires instead.
 *
 * A restart of the server hides all systems until they reconnect, and a crash or a failover empties the table. The row with
 * the empty id shows since when the table has been intact. It has no session, so it never counts as a system.
 */

import { randomUUID } from 'node:crypto';
import type { OtherSystems, Presence } from './entity-store.ts';
import { prepareTables, type Query } from './postgres-tables.ts';

const IS_OF_THIS_SERVER = 'seen_at >= pg_postmaster_start_time()';

/** Returns the SQL expression for `OtherSystems.listAge`. */
export function listAgeOf(table: string): string {
  const intactSince = `SELECT CASE WHEN ${IS_OF_THIS_SERVER} THEN started_at ELSE pg_postmaster_start_time() END
    FROM ${table}_systems WHERE id = ''`;
  return `least(coalesce(abs(extract(epoch FROM now() - (${intactSince}))) * 1000, 0), 1e9)::integer`;
}

export async function openPresence(query: Query, table: string): Promise<Presence> {
  await prepareTables(query, table, 'systems');
  const id = randomUUID();
  const systems = `${table}_systems`;
  const counts = `abs(extract(epoch FROM now() - seen_at)) * 1000 < $3
    AND EXISTS (SELECT FROM pg_stat_get_activity(listed.pid))`;
  const text = `WITH own AS (
      INSERT INTO ${systems} VALUES ($1, $2, pg_backend_pid(), coalesce($4::timestamptz, now()), now())
      ON CONFLICT (id) DO UPDATE SET pid = excluded.pid, seen_at = excluded.seen_at RETURNING started_at),
    marker AS (INSERT INTO ${systems} VALUES ('', NULL, 0, now(), now()) ON CONFLICT DO NOTHING),
    forgotten AS (DELETE FROM ${systems} WHERE id NOT IN ($1, '') AND seen_at < now() - interval '1 day')
    SELECT count(*)::integer,
      coalesce(bool_or(cluster IS NOT NULL OR (listed.started_at, id) < (own.started_at, $1)), false) AS "havePriority",
      $4 IS NOT NULL AND NOT EXISTS (
        SELECT FROM ${systems} AS listed WHERE id = $1 AND ${IS_OF_THIS_SERVER} AND ${counts}) AS "hasLapsed",
      ${listAgeOf(table)} AS "listAge",
      (SELECT to_json(started_at) #>> '{}' FROM own) AS "startedAt"
    FROM ${systems} AS listed, own
    WHERE id <> $1 AND (cluster = $2) IS NOT TRUE AND ${counts}`;
  /** Keeps this system's priority if the server loses its row. */
  let startedAt: string | undefined;
  return {
    async announce(cluster, expiry) {
      const row = (await query(text, id, cluster, expiry, startedAt))[0] as OtherSystems & { startedAt: string };
      startedAt = row.startedAt;
      return row;
    },
    withdraw: async () => void (await query(`DELETE FROM ${systems} WHERE id = $1`, id)),
  };
}
