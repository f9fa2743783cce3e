/** A pool of connections. Each new one is set up, and its server's settings are checked. */

import { clearTimeout, setTimeout } from 'node:timers';
import type { Pool } from 'pg';
import { cancelStatement, isReadTimeout } from './cancel.ts';
import {
  checkConnectionOptions,
  ignoredOptions,
  isPool,
  type PostgresClient,
  type PostgresConnectionOptions,
  withPasswordFunction,
} from './options.ts';
import { sqlStateOf } from './sql.ts';
import { transactionStatusOf } from './transaction-status.ts';
import { queryOn } from './values.ts';

const TIMEOUT = 5_000;
const SERIALIZATION_FAILURE = '40001';
/** The attempts of a statement on a connection whose isolation level Troupe cannot set. */
const ATTEMPTS_MAX = 32;
const POOL_DEFAULTS = { max: 4, connectionTimeoutMillis: TIMEOUT, query_timeout: TIMEOUT };

/**
 * A pooler rejects `statement_timeout` as a startup parameter, and would pass a session's setting on to other clients. It
 * reports a process id of its own, so $1 and $3 limit the settings to direct connections.
 */
const SET_UP = `SELECT current_setting('fsync') AS fsync, current_setting('synchronous_commit') AS synchronous_commit,
  pg_backend_pid()::text AS pid,
  (SELECT set_config(name, $2, false) FROM pg_settings
    WHERE name = 'statement_timeout' AND source <> 'client' AND pg_backend_pid() = $1) AS timeout,
  (SELECT set_config('default_transaction_isolation', 'read committed', false) WHERE pg_backend_pid() = $3) AS isolation`;

/**
 * A cached plan would keep scanning a table that was small when the plan was made. A scan that cannot be avoided then
 * has a very high estimated cost, which must not start the JIT compiler.
 */
const PREFER_INDEXES = 'SET enable_seqscan = off; SET jit = off';

const UNSAFE_SETTINGS = {
  fsync: 'PostgreSQL runs with fsync=off, so a crash of its machine can lose acknowledged changes. Set fsync=on.',
  synchronous_commit:
    'PostgreSQL runs with synchronous_commit=off, which would lose acknowledged changes in a crash. Troupe turns it on for its own writes.',
} as const;

const IN_FAILED_TRANSACTION = '25P02';
const IS_FIRST_STATEMENT = 'SELECT WHERE statement_timestamp() = transaction_timestamp()';
const OPEN_TRANSACTION =
  'A connection was returned to the given pool inside a transaction, so Troupe cannot use it. Run COMMIT or ROLLBACK on every path before release().';

const ignore = (): void => {};

/** The service that uses a pool. */
export interface ConnectionsOwner {
  /** Receives warnings about options and about the server's settings. */
  readonly log: { warn(fields: Record<string, unknown>, message: string): void };
  /** Whether Troupe's own direct connections use READ COMMITTED, whatever the database's default is. */
  readonly readsCommitted?: boolean;
  /** Creates the service's error for a missing `pg` package. */
  clientMissing(message: string, cause: unknown): Error;
}

/** A connection that has been taken from a pool. */
export interface PooledConnection {
  readonly client: PostgresClient;
  /** Returns the connection to the pool, or closes it. Only the first call has an effect. */
  release(mustClose: boolean): void;
}

/** Connections to one database, in a pool of their own or in the application's. Methods reject with the errors of `pg`. */
export class Connections {
  private readonly pool: Pool;
  private readonly owner: ConnectionsOwner;
  private readonly isBorrowed: boolean;
  private readonly setsTimeout: boolean;
  private readonly timeout: number;
  private readonly ready = new WeakSet<PostgresClient>();
  /** The names of the prepared statements of each connection that may have any. */
  private readonly names = new WeakMap<PostgresClient, Map<string, string>>();
  /** The problems that have been reported. A setting is removed when a new connection has it on. */
  private readonly reported = new Set<string>();
  private closing: Promise<void> | undefined;

  /** Creates the pool, which connects on first use. @throws TROUPE_OPTION_INVALID, and the owner's `clientMissing` */
  static async open(options: PostgresConnectionOptions, owner: ConnectionsOwner): Promise<Connections> {
    checkConnectionOptions(options);
    const ignored = ignoredOptions(options);
    if (ignored.length > 0) {
      const reason = isPool(options.pool) ? 'the given pool has its own settings' : 'pg.Pool does not have them';
      const message = `These PostgreSQL options are ignored, because ${reason}: ${ignored.join(', ')}. Correct or remove them.`;
      owner.log.warn({ options: ignored }, message);
    }
    if (isPool(options.pool)) return new Connections(options.pool as Pool, options, owner);
    const pg = await import('pg').catch((cause: unknown) => {
      throw owner.clientMissing('Cannot load the pg package. Run npm install pg.', cause);
    });
    const settings = withPasswordFunction(pg.default.Client, { ...POOL_DEFAULTS, ...options });
    return new Connections(new pg.default.Pool(settings), options, owner);
  }

  private constructor(pool: Pool, options: PostgresConnectionOptions, owner: ConnectionsOwner) {
    this.pool = pool;
    this.owner = owner;
    this.isBorrowed = pool === options.pool;
    this.setsTimeout = !this.isBorrowed && !('statement_timeout' in options);
    this.timeout = Number({ ...POOL_DEFAULTS, ...pool.options, ...options }.query_timeout) || 0;
    // An idle connection that breaks is replaced. Without a listener, its error would end the process.
    pool.on('error', ignore);
  }

  /** The most connections in the pool. */
  get size(): number {
    return this.pool.options.max;
  }

  /** Runs one statement, as `queryOn` does. A failure closes its connection, so the next one finds a new primary. */
  query<Row>(text: string, ...values: unknown[]): Promise<Row[]> {
    return this.run(text, values, false);
  }

  /**
   * Like `query`, but prepares the statement, and turns off sequential scans on its connection. Behind a pooler and in
   * the application's pool, it does neither.
   */
  prepared<Row>(text: string, ...values: unknown[]): Promise<Row[]> {
    return this.run(text, values, true);
  }

  private async run<Row>(text: string, values: readonly unknown[], prepares: boolean): Promise<Row[]> {
    const { client, release } = await this.take();
    try {
      if (!this.ready.has(client)) await this.setUp(client);
      const name = prepares ? await this.nameOn(client, text) : undefined;
      for (let attempt = 1; ; attempt++) {
        const rows = await queryOn<Row>(client, text, values, this.timeout, name).catch((error: unknown) => {
          if (sqlStateOf(error) !== SERIALIZATION_FAILURE || attempt === ATTEMPTS_MAX) throw error;
        });
        if (rows === undefined) continue;
        release(false);
        return rows;
      }
    } catch (error) {
      // The connection keeps its slot until then, so the pool's size also bounds the backends.
      if (isReadTimeout(error)) void cancelStatement(client, this.settings()['stream']).then(() => release(true));
      else release(true);
      throw error;
    }
  }

  /** Takes a connection that is not in a transaction. The application's own transactions are left as they are. */
  async take(): Promise<PooledConnection> {
    if (!this.isBorrowed) return await this.connect();
    const unusable: PooledConnection[] = [];
    try {
      while (unusable.length < this.size) {
        const connection = await this.connect();
        if (await this.isIdle(connection)) return connection;
        unusable.push(connection);
        if (!this.reported.has(OPEN_TRANSACTION)) this.owner.log.warn({}, OPEN_TRANSACTION);
        this.reported.add(OPEN_TRANSACTION);
      }
      throw Object.assign(new Error(OPEN_TRANSACTION), { syscall: 'connect' });
    } finally {
      for (const { release } of unusable) release(false);
    }
  }

  private async isIdle({ client, release }: PooledConnection): Promise<boolean> {
    const status = transactionStatusOf(client);
    if (status !== undefined) return status === 'I';
    try {
      return (await queryOn(client, IS_FIRST_STATEMENT, [], this.timeout)).length > 0;
    } catch (error) {
      if (sqlStateOf(error) === IN_FAILED_TRANSACTION) return false;
      release(true);
      throw error;
    }
  }

  private async connect(): Promise<PooledConnection> {
    if (this.closing !== undefined) throw new Error('The connections are closed.');
    const connecting = this.pool.connect().then((client): PooledConnection => {
      let isTaken = true;
      client.on('error', ignore);
      const release = (mustClose: boolean): void => {
        if (!isTaken) return;
        isTaken = false;
        client.release(mustClose);
        if (!mustClose) client.off('error', ignore);
      };
      return { client, release };
    });
    return await (this.isBorrowed && this.timeout > 0 ? inTime(connecting, this.timeout) : connecting);
  }

  /** Returns the settings for a `pg.Client` or `pg.Pool` outside this pool, such as one for LISTEN. */
  settings(): Record<string, unknown> {
    // The password is not enumerable.
    return { ...this.pool.options, password: this.pool.options.password };
  }

  /** Ends the pool, unless it is the application's. */
  close(): Promise<void> {
    this.closing ??= this.isBorrowed ? Promise.resolve(void this.pool.off('error', ignore)) : this.pool.end();
    return this.closing;
  }

  private async nameOn(client: PostgresClient, text: string): Promise<string | undefined> {
    const names = this.names.get(client);
    if (names === undefined) return undefined;
    if (names.size === 0) await queryOn(client, PREFER_INDEXES, [], this.timeout);
    if (!names.has(text)) names.set(text, `troupe_${names.size}`);
    return names.get(text);
  }

  private async setUp(client: PostgresClient): Promise<void> {
    const { processID = null } = client as { readonly processID?: number };
    const setsIsolation = !this.isBorrowed && this.owner.readsCommitted === true;
    const values = [this.setsTimeout ? processID : null, this.timeout, setsIsolation ? processID : null];
    const [settings] = await queryOn<Record<string, string>>(client, SET_UP, values, this.timeout);
    for (const [setting, message] of Object.entries(UNSAFE_SETTINGS)) {
      if (settings?.[setting] !== 'off') this.reported.delete(setting);
      else if (!this.reported.has(setting)) {
        this.reported.add(setting);
        this.owner.log.warn({ setting }, message);
      }
    }
    if (!this.isBorrowed && settings?.['pid'] === String(processID)) this.names.set(client, new Map());
    this.ready.add(client);
  }
}

/** The application may hold all of its pool's connections while it waits for Troupe, and its pool may have no timeout. */
function inTime(connecting: Promise<PooledConnection>, timeout: number): Promise<PooledConnection> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      reject(
        new Error(`The given pool had no connection for ${timeout} ms. Check the server, or raise the pool's max.`),
      );
      connecting.then(({ release }) => release(false), ignore);
    }, timeout);
    connecting.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
