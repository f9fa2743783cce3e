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
import type { PostgresClient, PostgresConnectionOptions } from '@troupe/postgres';
import {
  Connections,
  checkConnectionOptions,
  isPool,
  type PooledConnection,
  quoted,
  sqlStateOf,
} from '@troupe/postgres/internal';
import { clientHost, mustBeInteger } from '@troupe/service-kit';
import { commitError } from './errors.ts';
import type { ParticipantHooks, TransactionContext } from './hook-runner.ts';
import { GuardedTransaction, lockKeyOf, SERVER } from './postgres-session.ts';

export type { PostgresClient };

/** The options of `postgresHooks`. Other properties are passed to `pg.Pool`. */
export interface PostgresOptions<Payload> extends PostgresConnectionOptions {
  /** Runs the statements of one transaction, without `BEGIN` or `COMMIT`. Throw or return false to vote no. */
  prepare(client: PostgresClient, payload: Payload, transaction: TransactionContext): unknown;
  /** How many transactions run their statements concurrently. Two more connections finish them. @default 10 */
  readonly max?: number;
}

interface Pools {
  readonly preparing: Connections;
  readonly finishing: Connections;
  /** False if the application sets up its connections, because resetting a session undoes that too. */
  readonly reusesConnections: boolean;
  /** The transactions that were prepared through these pools, and that no COMMIT PREPARED can have reached. */
  readonly uncommitted: Set<string>;
  /** Whether the server is known to allow prepared transactions. */
  isChecked: boolean;
}

/** These connections stay open, so that a server that has reached `max_connections` can still finish transactions. */
const FINISHING = {
  max: 2,
  idleTimeoutMillis: 0,
  connectionTimeoutMillis: 10_000,
  query_timeout: 10_000,
  statement_timeout: undefined,
};
/** The hook's signal limits the user's statements. */
const PREPARING = { max: 10, connectionTimeoutMillis: 0, query_timeout: 0 };
const UNDEFINED_OBJECT = '42704';
const endSession = (name: string): string => `SELECT pg_terminate_backend(pid) FROM pg_locks
  WHERE locktype = 'advisory' AND objsubid = 1 AND granted AND pid IS NOT NULL
    AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
    AND (classid::bigint << 32 | objid::bigint) = ${lockKeyOf(name)}`;
const END_SESSION_TRIES = 20;
const END_SESSION_PAUSE_MILLISECONDS = 25;

/**
 * Returns the hooks of a participant that runs SQL statements in a PostgreSQL database. It needs the package `pg`, and
 * a server with `max_prepared_transactions` above 0. The connections close when the participant stops.
 *
 * A transaction is prepared as `troupe:GLOBAL_ID:PARTICIPANT`. The role must be allowed to call `pg_terminate_backend`
 * on its own sessions. With `pool`, `onConnect`, `verify` or `Client`, each transaction closes its connection, because
 * resetting the session would undo their setup. Behind a pooler, use `pg` 8.12 or later. With earlier versions,
 * statements that follow a `ROLLBACK` within one query commit by themselves.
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
  const { max = 10 } = pooling;
  mustBeInteger('max', max, 1);
  checkConnectionOptions(pooling);
  const opened = new WeakMap<Context, Promise<Pools>>();
  const poolsOf = ({ ctx }: TransactionContext): Promise<Pools> => {
    if (!opened.has(ctx)) opened.set(ctx, openPools(ctx, pooling));
    return opened.get(ctx) as Promise<Pools>;
  };
  return {
    async prepare(payload, transaction) {
      const pools = await poolsOf(transaction);
      if (!pools.isChecked) await checkServer(pools);
      return await prepareWith(pools, transaction, (client) => prepare(client, payload, transaction));
    },
    commit: async (_payload, transaction) => commit(await poolsOf(transaction), transaction),
    abort: async (_payload, transaction) => abort(await poolsOf(transaction), transaction),
  };
}

async function openPools(ctx: Context, pooling: PostgresConnectionOptions): Promise<Pools> {
  const host = clientHost(ctx);
  const owner = {
    log: host.log,
    clientMissing: (message: string) => commitError('TROUPE_COMMIT_POSTGRES_SETUP', message),
  };
  const isBorrowed = isPool(pooling.pool);
  const preparing = await Connections.open({ ...(isBorrowed ? { query_timeout: 0 } : PREPARING), ...pooling }, owner);
  const finishing = await Connections.open({ ...preparing.settings(), ...FINISHING }, owner);
  for (const each of [preparing, finishing]) host.onEnd(() => void each.close().catch(() => {}));
  const reusesConnections = !isBorrowed && ['onConnect', 'verify', 'Client'].every((name) => !pooling[name]);
  return { preparing, finishing, reusesConnections, uncommitted: new Set(), isChecked: false };
}

async function checkServer(pools: Pools): Promise<void> {
  const [row] = await pools.finishing.query<{ max_prepared_transactions: string }>('SHOW max_prepared_transactions');
  pools.isChecked = Number(row?.max_prepared_transactions) > 0;
  if (pools.isChecked) return;
  const message = 'PostgreSQL does not allow prepared transactions. Raise max_prepared_transactions and restart it';
  throw commitError('TROUPE_COMMIT_POSTGRES_SETUP', message);
}

/** Prepared transactions share one namespace in the whole server. */
function nameOf({ globalId, participant }: TransactionContext): string {
  return `troupe:${globalId}:${participant}`;
}

async function prepareWith(
  pools: Pools,
  transaction: TransactionContext,
  work: (client: PostgresClient) => unknown,
): Promise<boolean> {
  const { signal, memo } = transaction;
  const name = nameOf(transaction);
  const { client, release } = await connect(pools.preparing, signal);
  /** Closing a connection rolls back its transaction, and fails the statement in flight. */
  const close = (): void => release(true);
  signal.addEventListener('abort', close);
  try {
    signal.throwIfAborted();
    const session = await GuardedTransaction.begin(client, name);
    const vote = await session.run(work);
    release(!pools.reusesConnections);
    if (vote) memo?.push(`postgres ${session.begun.xid} ${session.begun.server}`);
    if (vote) pools.uncommitted.add(name);
    return vote;
  } finally {
    signal.removeEventListener('abort', close);
    close();
  }
}

/** Waits for a free connection until the signal aborts. */
function connect(pool: Connections, signal: AbortSignal): Promise<PooledConnection> {
  signal.throwIfAborted();
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(signal.reason);
    signal.addEventListener('abort', onAbort);
    pool
      .take()
      .then((taken) => (signal.aborted ? taken.release(false) : resolve(taken)), reject)
      .finally(() => signal.removeEventListener('abort', onAbort));
  });
}

/** Returns false if there is no such prepared transaction, as when a hook is repeated. */
async function finish(
  { client, release }: PooledConnection,
  verb: 'COMMIT' | 'ROLLBACK',
  name: string,
): Promise<boolean> {
  try {
    await client.query(`${verb} PREPARED ${quoted(name)}`);
    release(false);
    return true;
  } catch (error) {
    const isMissing = sqlStateOf(error) === UNDEFINED_OBJECT;
    release(!isMissing);
    if (isMissing) return false;
    throw error;
  }
}

/** A missing prepared transaction has either been committed by an earlier call, or been lost. Its id tells which. */
async function commit({ finishing, uncommitted }: Pools, transaction: TransactionContext): Promise<void> {
  const { signal, memo = [], id, participant } = transaction;
  const name = nameOf(transaction);
  const connection = await connect(finishing, signal);
  const isFirstAttempt = uncommitted.delete(name);
  if (await finish(connection, 'COMMIT', name)) return;
  if (isFirstAttempt) uncommitted.add(name);
  // Release 0.2 logged no id. A participant that wraps the hooks of several databases has logged several.
  const isCommitted =
    memo.length === 1 ? await hasCommitted(finishing, memo[0] as string, isFirstAttempt) : !isFirstAttempt;
  if (isCommitted) return void uncommitted.delete(name);
  const message = `Cannot commit transaction ${id} in '${participant}': PostgreSQL has rolled it back or lost it. Repeat its statements by hand, between BEGIN and PREPARE TRANSACTION '${name}'`;
  throw commitError('TROUPE_COMMIT_SPLIT', message, { id, participants: [participant] });
}

async function hasCommitted(pool: Connections, memo: string, isFirstAttempt: boolean): Promise<boolean> {
  const [, xid, preparedOn] = memo.split(' ');
  // A server that has lost the transaction may not have reached its id yet. The status of a very old id is NULL.
  const text = `SELECT ${SERVER} AS server,
    CASE WHEN $1 < txid_snapshot_xmax(txid_current_snapshot()) THEN txid_status($1) ELSE 'unknown' END AS status`;
  const [row] = await pool.query<{ server: string; status: string | null }>(text, xid);
  // Another server may have given the same id to another transaction.
  return (row?.status ?? 'committed') === 'committed' && !(isFirstAttempt && row?.server !== preparedOn);
}

/**
 * A missing prepared transaction is not enough:
 *
 * 1. The participant sends PREPARE TRANSACTION, which waits for a lock or a deferred trigger, and is killed.
 * 2. Its successor finds nothing to roll back.
 * 3. The old session finishes, and the prepared transaction keeps its locks permanently.
 */
async function abort({ finishing, uncommitted }: Pools, transaction: TransactionContext): Promise<void> {
  const name = nameOf(transaction);
  uncommitted.delete(name);
  for (let tries = 0; tries < END_SESSION_TRIES; tries++) {
    if (await finish(await connect(finishing, transaction.signal), 'ROLLBACK', name)) return;
    const text = `SELECT pg_try_advisory_xact_lock(${lockKeyOf(name)}) AS is_free`;
    if ((await finishing.query<{ is_free: boolean }>(text))[0]?.is_free) return;
    await finishing.query(endSession(name));
    await clientHost(transaction.ctx).sleep(END_SESSION_PAUSE_MILLISECONDS);
  }
  throw new Error(`The PostgreSQL session of '${name}' has not ended yet.`);
}
