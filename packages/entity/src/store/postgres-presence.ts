/**
 * Shows which systems are running on a PostgreSQL store. Each keeps a row fresh. Safety does not depend on these rows.
 *
 * A row counts only while the session that wrote it exists, so a crashed system disappears immediately. Behind a pooler
 * the session outlives the system, and the row expires instead.
 */

import { randomUUID } from 'node:crypto';
import type { OtherSystems, Presence } from './entity-store.ts';
import { prepareTables, type Query } from './postgres-tables.ts';

export async function openPresence(query: Query, table: string): Promise<Presence> {
  await prepareTables(query, table, 'systems');
  const id = randomUUID();
  const systems = `${table}_systems`;
  const announce = `WITH own AS (
      INSERT INTO ${systems} VALUES ($1, $2, pg_backend_pid(), now(), now())
      ON CONFLICT (id) DO UPDATE SET pid = excluded.pid, seen_at = excluded.seen_at RETURNING started_at),
    forgotten AS (DELETE FROM ${systems} WHERE id <> $1 AND seen_at < now() - interval '1 day')
    SELECT count(*)::integer,
      coalesce(bool_or(cluster IS NOT NULL OR (other.started_at, id) < (own.started_at, $1)), false) AS "havePriority"
    FROM ${systems} AS other, own
    WHERE id <> $1 AND (cluster = $2) IS NOT TRUE AND abs(extract(epoch FROM now() - seen_at)) * 1000 < $3
      AND EXISTS (SELECT FROM pg_stat_get_activity(other.pid))`;
  return {
    announce: async (cluster, expiry) => (await query(announce, id, cluster, expiry))[0] as OtherSystems,
    withdraw: async () => void (await query(`DELETE FROM ${systems} WHERE id = $1`, id)),
  };
}
