import { mustBeObject, optionInvalid } from '@troupe/actors';

/** The part of a `pg` client that a transaction uses. */
export interface PostgresClient {
  // biome-ignore lint/suspicious/noExplicitAny: as in `pg`, the caller knows the type of its rows
  query<Row = any>(text: string, values?: unknown[]): Promise<{ rows: Row[]; rowCount: number | null }>;
}

/** A `pg.Pool`. */
export interface PostgresPool {
  /** Takes a client from the pool. */
  connect(): Promise<PostgresClient>;
  /** The number of its clients. */
  readonly totalCount: number;
}

/** How to reach PostgreSQL. Other properties are passed to `pg.Pool`, with a warning for those that it does not have. */
export interface PostgresConnectionOptions {
  /** The server and database. By default, `pg` reads the `PG*` environment variables. */
  readonly connectionString?: string;
  /** The application's own `pg.Pool`, instead of the other connection options. Troupe does not end it. */
  readonly pool?: PostgresPool;
  readonly [poolOption: string]: unknown;
}

export const POOL_OPTIONS: ReadonlySet<string> = new Set(
  `connectionString host port user password database ssl sslnegotiation enableChannelBinding scramMaxIterations options
  client_encoding replication application_name fallback_application_name statement_timeout lock_timeout query_timeout
  idle_in_transaction_session_timeout connectionTimeoutMillis keepAlive keepAliveInitialDelayMillis stream connection
  types binary pipeline Client Promise log min max poolSize maxUses maxLifetimeSeconds idleTimeoutMillis allowExitOnIdle
  onConnect verify`.split(/\s+/),
);

/** Returns whether a value is a `pg.Pool`, from any copy of `pg`. */
export function isPool(value: unknown): value is PostgresPool {
  const pool = value as Partial<PostgresPool> | undefined;
  return typeof pool?.connect === 'function' && typeof pool.totalCount === 'number';
}

/** Validates connection options. Errors name only types, because values may contain passwords. @throws TROUPE_OPTION_INVALID */
export function checkConnectionOptions(options: PostgresConnectionOptions): void {
  if (typeof options === 'string') throw optionInvalid('the PostgreSQL options', '{ connectionString }', 'a string');
  mustBeObject('the PostgreSQL options', options);
  const { connectionString, pool } = options;
  if (typeof (connectionString ?? '') !== 'string')
    throw optionInvalid('connectionString', 'a string', typeof connectionString);
  if (!isPool(pool) && typeof (pool as Partial<PostgresClient> | undefined)?.query === 'function')
    throw optionInvalid('pool', 'a pg.Pool', 'a single client');
}

/** `pg` ignores a `password` beside a connection string. For a function, this replaces a string without one by its parts. */
export function withPasswordFunction<O extends object>(Parser: new (options: O) => object, options: O): O {
  const { connectionString, password } = options as PostgresConnectionOptions;
  if (!connectionString || typeof password !== 'function') return options;
  const parts = Reflect.get(new Parser(options), 'connectionParameters') as { readonly password: unknown };
  return parts.password ? options : { ...options, ...parts, connectionString: undefined, password };
}

/** Returns the names of the options that have no effect. */
export function ignoredOptions(options: PostgresConnectionOptions): string[] {
  const isUsed = (name: string): boolean =>
    isPool(options.pool) ? name === 'pool' || name === 'query_timeout' : POOL_OPTIONS.has(name);
  return Object.keys(options).filter((name) => options[name] !== undefined && !isUsed(name));
}

/** Checks a name that becomes part of SQL text, and may get a suffix of 15 characters. @throws TROUPE_OPTION_INVALID */
export function mustBeTableName(what: string, table: unknown): void {
  if (typeof table !== 'string' || !/^[a-z_][a-z0-9_]{0,47}$/.test(table))
    throw optionInvalid(what, 'up to 48 lowercase letters, digits or underscores', table);
}
