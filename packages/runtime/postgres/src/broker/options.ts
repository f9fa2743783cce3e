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
import { isPool, POOL_OPTIONS, type PostgresPool } from '../options.ts';

/**
 * How to reach a cluster on PostgreSQL. It takes the same options as the store, and ignores those that configure a pool.
 * `pg` reads missing ones from the `PG*` environment variables.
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
  /** The password of `user`. A function is called on the main thread for each new connection. */
  readonly password?: string | (() => string | Promise<string>);
  /** The application's `pg.Pool`, instead of the other options. The cluster connects with its settings, outside of it. */
  readonly pool?: PostgresPool;
  /** Requires TLS. An object has options of `tls.connect`, such as `ca`. */
  readonly ssl?: boolean | object;
  /** Settings for the session, such as `-c search_path=jobs`. */
  readonly options?: string;
}

/** Options of `postgres`. */
export interface PostgresClusterOptions extends PostgresClusterAccessOptions, ClusterProcessOptions {}

export interface PostgresSettings extends Settings {
  /** The options of `pg.Client` for worker threads. They are empty if they are not plain data. */
  readonly client: object;
}

const TEXT_OPTIONS = ['connectionString', 'host', 'database', 'user', 'options'] as const;
/** The options that select a server and authenticate. The broker sets the limits of its sessions itself. */
const CLIENT_OPTIONS = [
  ...TEXT_OPTIONS,
  ...'password port ssl sslnegotiation enableChannelBinding scramMaxIterations stream'.split(' '),
];
/** Further worker threads share the connection of the main thread. */
const WORKER_CONNECTIONS_MAX = 8;

/**
 * Returns the settings, and the options of `pg.Client` for the main thread.
 *
 * @throws TROUPE_OPTION_INVALID, without the values, which may contain a password
 */
export function settingsOf(options: PostgresClusterOptions): { settings: PostgresSettings; client: object } {
  if (typeof options === 'string') throw invalidSecret('the options of postgres', '{ connectionString, name }');
  mustHaveOnly('postgres', options, [...CLUSTER_OPTIONS, ...POOL_OPTIONS, 'pool']);
  const { pool } = options;
  if (pool !== undefined && !isPool(pool)) throw invalidSecret('pool', 'a pg.Pool');
  const source = ((pool as { options?: object } | undefined)?.options ?? options) as Record<string, unknown>;
  for (const name of TEXT_OPTIONS) if (typeof (source[name] ?? '') !== 'string') throw invalidSecret(name, 'a string');
  if (!['string', 'function'].includes(typeof (source['password'] ?? '')))
    throw invalidSecret('password', 'a string or a function');
  const { port } = options;
  if (port !== undefined && !(port >= 1 && port <= 65_535)) throw invalidSecret('port', 'from 1 to 65535');
  const client = copyOf(Object.fromEntries(CLIENT_OPTIONS.map((name) => [name, source[name]])));
  const cloned = cloneOf(client);
  const settings = {
    ...clusterSettings(options, { name: 'PostgreSQL', viewStore: 'PostgreSQL' }),
    client: cloned ?? {},
    workerConnectionsMax: cloned === undefined ? 0 : WORKER_CONNECTIONS_MAX,
  };
  return { settings, client };
}

/** Copies the options of a client. `pg` changes them, and makes the key of `ssl` non-enumerable. */
export function copyOf(client: { readonly ssl?: unknown }): object {
  const { ssl } = client;
  return { ...client, ssl: ssl instanceof Object ? { ...ssl, ...('key' in ssl && { key: ssl.key }) } : ssl };
}

function cloneOf(client: object): object | undefined {
  try {
    return structuredClone(client);
  } catch {
    return undefined;
  }
}
