/**
 * The hooks of a participant whose resource is a PostgreSQL database, built on `PREPARE TRANSACTION`.
 *
 * `commit` and `abort` have connections of their own. Otherwise they could wait for a pool that is filled by
 * transactions which wait for the row locks that only they release.
 *
 * Every transaction first takes an advisory lock on its name, and keeps it while it is prepared. That lets `abort` tell
 * a transaction that is gone from one whose session has outlived its client and may still prepare.
 */
import { type Context, mustBeObject, optionInvalid } from '@troupe/actors';
import { clientHost } from '@troupe/service-kit';
import type { Pool, PoolClient, QueryResult } from 'pg';
import { commitError } from './errors.ts';
import type { ParticipantHooks, TransactionContext } from './hook-runner.ts';

/** The part of a `pg` client that a transaction uses. */
export interface PostgresClient {
  // biome-ignore lint/suspicious/noExplicitAny: as in `pg`, the caller knows the type of its rows
  query<Row = any>(text: string, values?: unknown[]): Promise<{ rows: Row[]; rowCount: number | null }>;
}

/** The options of `postgresHooks`. Other properties are passed to `pg.Pool`. */
export interface PostgresOptions<Payload> {
  /** Runs the statements of one transaction, without `BEGIN` or `COMMIT`. Throw or return false to vote no. */
  prepare(client: PostgresClient, payload: Payload, transaction: TransactionContext): unknown;
  /** The server and database. By default, `pg` reads the `PG*` environment variables. */
  readonly connectionString?: string;
  /** How many transactions run their statements concurrently. Two more connections finish them. @default 10 */
  readonly max?: number;
  readonly [poolOption: string]: unknown;
}

interface Pools {
  readonly preparing: Pool;
  readonly finishing: Pool;
  /** Whether the server is known to allow prepared transactions. */
  isChecked: boolean;
}

/** These connections stay open, so that a server that has reached `max_connections` can still finish transactions. */
const FINISHING = { max: 2, idleTimeoutMillis: 0, connectionTimeoutMillis: 10_000, query_timeout: 10_000 };
const UNDEFINED_OBJECT = '42704';
const IN_FAILED_TRANSACTION = '25P02';
const LOCK_KEY = 'hashtextextended($1, 0)';
const END_SESSION = `SELECT pg_terminate_backend(pid) FROM pg_locks
  WHERE locktype = 'advisory' AND objsubid = 1 AND granted AND pid IS NOT NULL
    AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
    AND (classid::bigint << 32 | objid::bigint) = ${LOCK_KEY}`;
/** The statements that begin or end a transaction. A rollback to a savepoint does neither. */
const TRANSACTION_CONTROL =
  /^\s*(?:BEGIN|START|COMMIT|END|ABORT|PREPARE\s+TRANSACTION|ROLLBACK(?!\s+(?:\w+\s+)?TO\b))\b/i;
const END_SESSION_TRIES = 20;
const END_SESSION_PAUSE_MILLISECONDS = 25;

/**
 * Returns the hooks of a participant that runs SQL statements in a PostgreSQL database. It needs the package `pg`, and
 * a server with `max_prepared_transactions` above 0. The connections close when the participant stops.
 *
 * @throws TROUPE_OPTION_INVALID
 * @example
 * ```ts
 * export const Accounts = defineParticipant(import.meta, 'Accounts', postgresHooks({
 *   connectionString: process.env['DATABASE_URL'] ?? '',
 *   prepare: (client, { id, cents }: { id: string; cents: number }) =>
 *     client.query('UPDATE accounts SET balance = balance + $2 WHERE id = $1', [id, cents]),
 * }));
 * ```
 */
export function postgresHooks<Payload>(options: PostgresOptions<Payload>): ParticipantHooks<Payload> {
  mustBeObject('the options of postgresHooks', options);
  const { prepare, ...pooling } = options;
  if (typeof prepare !== 'function') throw optionInvalid('prepare', 'a function', prepare);
  const { max = 10, connectionString = '' } = pooling;
  if (!Number.isSafeInteger(max) || max < 1) throw optionInvalid('max', 'a positive integer', max);
  if (typeof connectionString !== 'string')
    throw optionInvalid('connectionString', 'a string', typeof connectionString);
  const opened = new WeakMap<Context, Promise<Pools>>();
  const poolsOf = ({ ctx }: TransactionContext): Promise<Pools> => {
    if (!opened.has(ctx)) opened.set(ctx, openPools(ctx, pooling));
    return opened.get(ctx) as Promise<Pools>;
  };
  return {
    async prepare(payload, transaction) {
      const pools = await poolsOf(transaction);
      if (!pools.isChecked) await checkServer(pools);
      return await prepareWith(pools.preparing, transaction, (client) => prepare(client, payload, transaction));
    },
    commit: async (_payload, transaction) => finish((await poolsOf(transaction)).finishing, 'COMMIT', transaction),
    abort: async (_payload, transaction) => abort((await poolsOf(transaction)).finishing, transaction),
  };
}

async function openPools(ctx: Context, pooling: object): Promise<Pools> {
  const pg = await import('pg').catch((cause: unknown) => {
    const message = `Cannot load the pg package (${String(cause)}). Run npm install pg.`;
    throw commitError('TROUPE_COMMIT_POSTGRES_SETUP', message);
  });
  const [preparing, finishing] = [new pg.default.Pool(pooling), new pg.default.Pool({ ...pooling, ...FINISHING })];
  for (const pool of [preparing, finishing]) {
    // A connection that breaks is replaced. Without these listeners, its error would end the thread.
    pool.on('error', () => {}).on('connect', (client) => client.on('error', () => {}));
    clientHost(ctx).onEnd(() => void pool.end().catch(() => {}));
  }
  return { preparing, finishing, isChecked: false };
}

async function checkServer(pools: Pools): Promise<void> {
  const { rows } = await pools.finishing.query('SHOW max_prepared_transactions');
  pools.isChecked = Number(rows[0]?.max_prepared_transactions) > 0;
  if (pools.isChecked) return;
  const message = 'PostgreSQL does not allow prepared transactions. Raise max_prepared_transactions and restart it';
  throw commitError('TROUPE_COMMIT_POSTGRES_SETUP', message);
}

/** Prepared transactions share one namespace in the whole server. */
function nameOf({ globalId, participant }: TransactionContext): string {
  return `troupe:${globalId}:${participant}`;
}

/** These statements take no parameters. */
function quoted(name: string): string {
  return `E'${name.replaceAll(/['\\]/g, '\\$&')}'`;
}

async function prepareWith(
  pool: Pool,
  transaction: TransactionContext,
  work: (client: PostgresClient) => unknown,
): Promise<boolean> {
  const { signal } = transaction;
  const name = nameOf(transaction);
  let client: PoolClient | undefined = await connect(pool, signal);
  /** Closing a connection rolls back its transaction, and fails the statement in flight. */
  const release = (mustClose: boolean): void => {
    client?.release(mustClose);
    client = undefined;
  };
  const close = (): void => release(true);
  // A late statement must not reach the next transaction on this connection.
  let isWorking = true;
  const query = async (text: string, values?: unknown[]) => {
    if (client === undefined) throw signal.reason ?? new Error('The transaction has ended.');
    return await client.query(text, values);
  };
  const guardedQuery = async (text: string, values?: unknown[]) => {
    if (!isWorking) throw new Error('Await all statements before prepare returns.');
    mustNotControlTransaction(text);
    return await query(text, values);
  };
  signal.addEventListener('abort', close);
  try {
    signal.throwIfAborted();
    const lock = `pg_advisory_xact_lock(${LOCK_KEY.replace('$1', quoted(name))})`;
    const begun = await query(`BEGIN; SELECT current_setting('role') AS role, ${lock}`);
    const vote = await work({ query: guardedQuery });
    isWorking = false;
    if (vote !== false) await restoreRole(query, (begun as unknown as QueryResult[])[1]?.rows[0].role);
    const { command } = await query(vote === false ? 'ROLLBACK' : `PREPARE TRANSACTION ${quoted(name)}`);
    release(false);
    // PostgreSQL reports no error if there is no transaction to prepare.
    if (vote !== false && command !== 'PREPARE')
      throw new Error(
        'A statement has ended the PostgreSQL transaction, and may have committed it. Remove that statement',
      );
    return vote !== false;
  } finally {
    isWorking = false;
    signal.removeEventListener('abort', close);
    close();
  }
}

/** Query builders send these statements by themselves. A COMMIT would take effect even if the transaction aborts. */
function mustNotControlTransaction(statement: string | { readonly text?: string }): void {
  const keyword = TRANSACTION_CONTROL.exec(typeof statement === 'string' ? statement : (statement.text ?? ''))?.[0];
  if (keyword === undefined) return;
  throw new Error(`Cannot run ${keyword.trim()}: prepare already runs in a transaction. Use a savepoint instead`);
}

/**
 * Undoes a `SET ROLE`, because only the role that prepares a transaction may finish it. Deferred triggers run first,
 * so that they still have the role that the user chose.
 */
async function restoreRole(query: PostgresClient['query'], role: string): Promise<void> {
  try {
    const { rows } = await query("SELECT current_setting('role') AS role");
    if (rows[0].role !== role)
      await query(`SET CONSTRAINTS ALL IMMEDIATE; SELECT set_config('role', ${quoted(role)}, false)`);
  } catch (error) {
    if ((error as { code?: unknown } | undefined)?.code !== IN_FAILED_TRANSACTION) throw error;
    throw new Error('PostgreSQL rolled back, because a statement had failed');
  }
}

/** Waits for a free connection until the signal aborts. */
function connect(pool: Pool, signal: AbortSignal): Promise<PoolClient> {
  signal.throwIfAborted();
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(signal.reason);
    signal.addEventListener('abort', onAbort);
    pool
      .connect()
      .then((client) => (signal.aborted ? client.release() : resolve(client)), reject)
      .finally(() => signal.removeEventListener('abort', onAbort));
  });
}

/** Returns false if there is no such prepared transaction, as when a hook is repeated. */
async function finish(pool: Pool, verb: 'COMMIT' | 'ROLLBACK', transaction: TransactionContext): Promise<boolean> {
  const client = await connect(pool, transaction.signal);
  try {
    await client.query(`${verb} PREPARED ${quoted(nameOf(transaction))}`);
    client.release();
    return true;
  } catch (error) {
    const isMissing = (error as { code?: unknown }).code === UNDEFINED_OBJECT;
    client.release(!isMissing);
    if (isMissing) return false;
    throw error;
  }
}

/**
 * A missing prepared transaction is not enough:
 *
 * 1. The participant sends PREPARE TRANSACTION, which waits for a lock or a deferred trigger, and is killed.
 * 2. Its successor finds nothing to roll back.
 * 3. The old session finishes, and the prepared transaction keeps its locks permanently.
 */
async function abort(pool: Pool, transaction: TransactionContext): Promise<void> {
  const name = nameOf(transaction);
  for (let tries = 0; tries < END_SESSION_TRIES; tries++) {
    if (await finish(pool, 'ROLLBACK', transaction)) return;
    const { rows } = await pool.query(`SELECT pg_try_advisory_xact_lock(${LOCK_KEY}) AS is_free`, [name]);
    if (rows[0]?.is_free === true) return;
    await pool.query(END_SESSION, [name]);
    await clientHost(transaction.ctx).sleep(END_SESSION_PAUSE_MILLISECONDS);
  }
  throw new Error(`The PostgreSQL session of '${name}' has not ended yet.`);
}
