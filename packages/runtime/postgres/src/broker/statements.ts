/** The SQL of the broker. Each statement is its own transaction, so a paused process holds up no other. */

import { createOnce } from '../sql.ts';

/** The version of the two tables. */
export const FORMAT = 1;
export const KEY_TABLE = 'troupe_cluster_key';
export const VIEWS_TABLE = 'troupe_cluster_views';
/** Starts the `application_name` of every session of the broker. */
const APPLICATION = 'troupe cluster ';

/** The server draws the key, so that it is in no statement log. Default privileges would let other roles read it. */
export const CREATE: string = createOnce(
  KEY_TABLE,
  KEY_TABLE,
  `CREATE TABLE IF NOT EXISTS ${VIEWS_TABLE} (name text PRIMARY KEY, position bigint NOT NULL, data bytea NOT NULL);
  CREATE TABLE ${KEY_TABLE} AS SELECT ${FORMAT} AS format,
    sha256(uuid_send(gen_random_uuid()) || uuid_send(gen_random_uuid()) || uuid_send(gen_random_uuid())) AS key;
  EXECUTE (SELECT concat('REVOKE ALL ON ${KEY_TABLE} FROM PUBLIC', string_agg(', ' || grantee::regrole::text, ''))
    FROM pg_class, aclexplode(relacl) WHERE oid = '${KEY_TABLE}'::regclass AND grantee NOT IN (0, relowner));`,
);

export const IDENTIFY: string = `SELECT pg_backend_pid() AS pid, extract(epoch FROM pg_postmaster_start_time())::text AS started,
  to_regclass('${KEY_TABLE}') IS NOT NULL AS "hasTables"`;

/**
 * A commit with notifications takes a lock that the whole server shares. Such a commit waits for no disk if it has
 * changed no table, and with `local` it never waits for a standby. `lock_timeout` and `tcp_user_timeout` end the sessions
 * that their clients have given up. The notification fails on a standby, or if the server's queue is full.
 */
export const SET_UP: string = `SELECT set_config('application_name', '${APPLICATION}' || $1, false),
  set_config('synchronous_commit', 'local', false), set_config('default_transaction_isolation', 'read committed', false),
  set_config('lock_timeout', '5s', false), set_config('tcp_user_timeout', '30s', false),
  set_config('plan_cache_mode', 'force_generic_plan', false), pg_notify('troupe_connect', '')`;

export interface ServerState {
  readonly format: number;
  readonly key: Buffer;
  readonly isReadOnly: boolean;
  /** The share of the notification queue that is in use. */
  readonly usage: number;
}

export const READ_STATE: string = `SELECT format, key, current_setting('transaction_read_only')::boolean AS "isReadOnly",
  pg_notification_queue_usage() AS usage FROM ${KEY_TABLE}`;

/**
 * The server keeps all notifications until its slowest listener has read them, and rejects new ones when its queue is
 * full. This ends the broker's sessions whose clients have not read for $1 ms. They reconnect when they resume.
 */
export const END_STALLED: string = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
  WHERE datname = current_database() AND usename = current_user AND starts_with(application_name, '${APPLICATION}')
    AND wait_event = 'ClientWrite' AND state_change < now() - $1 * interval '1 ms'`;

export const PUBLISH =
  'SELECT count(pg_notify(channel, payload)) FROM unnest($1::text[], $2::text[]) AS sent (channel, payload)';

/** PostgreSQL does not list a channel's listeners, so each also holds a lock, which ends with its session. */
export const listenTo = (channel: string, lock: bigint): string =>
  `LISTEN ${channel}; SELECT pg_try_advisory_lock_shared(${lock});`;

export const COUNT_LISTENERS = `SELECT count(*)::integer FROM pg_locks
  WHERE locktype = 'advisory' AND ((classid::bigint << 32) | objid::bigint) = $1 AND pid <> pg_backend_pid()
    AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`;

export const READ_LAST: string = `SELECT position, data FROM ${VIEWS_TABLE} WHERE name = $1`;
export const APPEND_FIRST: string = `INSERT INTO ${VIEWS_TABLE} VALUES ($1, 1, $2) ON CONFLICT DO NOTHING RETURNING 1`;
export const APPEND_NEXT: string = `UPDATE ${VIEWS_TABLE} SET position = position + 1, data = $2 WHERE name = $1 AND position = $3 RETURNING 1`;
