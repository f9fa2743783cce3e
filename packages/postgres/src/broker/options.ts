/** The options of `postgres`, and their validation. */

import { mustHaveOnly } from '@troupe/actors';
import {
  CLUSTER_OPTIONS,
  type ClusterAccessOptions,
  type ClusterProcessOptions,
  clusterSettings,
  invalidSecret,
  type Settings,
} from '@troupe/cluster/internal';

/**
 * How to reach a cluster on PostgreSQL. Every thread opens its own connection, so the options must be plain data. `pg`
 * reads missing ones from the `PG*` environment variables.
 */
export interface PostgresClusterAccessOptions extends ClusterAccessOptions {
  /** The primary server and the database, directly or through a pooler in session mode. */
  readonly connectionString?: string | undefined;
  /** The host name, or the directory of a Unix socket. */
  readonly host?: string;
  /** The server's port. */
  readonly port?: number;
  /** The database. */
  readonly database?: string;
  /** The database role. */
  readonly user?: string;
  /** The password of `user`. */
  readonly password?: string;
  /** Requires TLS. An object has options of `tls.connect`, such as `ca`. */
  readonly ssl?: boolean | object;
  /** Settings for the session, such as `-c search_path=jobs`. */
  readonly options?: string;
}

/** Options of `postgres`. */
export interface PostgresClusterOptions extends PostgresClusterAccessOptions, ClusterProcessOptions {}

export interface PostgresSettings extends Settings {
  /** The options of `pg.Client`. */
  readonly client: object;
}

const TEXT_OPTIONS = ['connectionString', 'host', 'database', 'user', 'password', 'options'] as const;

/** @throws TROUPE_OPTION_INVALID, without the values, which may contain a password */
export function settingsOf(options: PostgresClusterOptions): PostgresSettings {
  if (typeof options === 'string') throw invalidSecret('the options of postgres', '{ connectionString, name }');
  mustHaveOnly('postgres', options, [...CLUSTER_OPTIONS, ...TEXT_OPTIONS, 'port', 'ssl']);
  for (const name of TEXT_OPTIONS) if (typeof (options[name] ?? '') !== 'string') throw invalidSecret(name, 'a string');
  const { port, ssl } = options;
  if (port !== undefined && !(port >= 1 && port <= 65_535)) throw invalidSecret('port', 'from 1 to 65535');
  return {
    ...clusterSettings(options, { name: 'PostgreSQL', viewStore: 'PostgreSQL' }),
    client: { ...Object.fromEntries(TEXT_OPTIONS.map((name) => [name, options[name]])), port, ssl: copySsl(ssl) },
  };
}

function copySsl(ssl: PostgresClusterOptions['ssl']): unknown {
  try {
    // A pool that shares this object has made its key non-enumerable.
    return structuredClone(ssl instanceof Object && 'key' in ssl ? { ...ssl, key: ssl.key } : ssl);
  } catch {
    throw invalidSecret('ssl', 'plain data without functions, which worker threads can receive');
  }
}
