/**
 * Runs the user's statements in a transaction that they cannot commit, and prepares it. The server enforces this:
 *
 * - A commit must first evaluate every cursor WITH HOLD, and the transaction has one that fails.
 * - After a ROLLBACK, the session's transactions are read-only. A pooler would pass that setting on, so it is made
 *   only on a direct connection. Behind a pooler, a query that may contain a ROLLBACK uses the extended protocol,
 *   in which the server rejects several statements.
 * - After a statement that may have ended the transaction, the server is asked whether it still has the same id.
 */
import type { PostgresClient } from '@troupe/postgres';
import { queryOn, quoted, sqlStateOf } from '@troupe/postgres/internal';

const IN_FAILED_TRANSACTION = '25P02';
/** Matches every statement that rolls back a whole transaction and is followed by another, and rarely other text. */
const MAY_ROLL_BACK =
  /(?:^|[;\r\n]|\*\/)[^\S\r\n]*(?:ROLLBACK|ABORT)(?:\s+(?:WORK|TRANSACTION|AND|NO|CHAIN))*\s*(?:;|--|\/\*)/i;
/** An expression that identifies one run of one server. */
export const SERVER = 'extract(epoch FROM pg_postmaster_start_time())::text';

/** Returns an expression for the key of the advisory lock that a transaction holds until it ends. */
export const lockKeyOf = (name: string): string => `hashtextextended(${quoted(name)}, 0)`;

type Result = { rows: never[]; rowCount: number | null };

interface Begun {
  readonly xid: string;
  readonly role: string;
  readonly server: string;
  readonly isDirect: boolean;
}

export class GuardedTransaction {
  readonly begun: Begun;
  readonly #client: PostgresClient;
  readonly #name: string;
  /** The user's statements run one at a time, so that none is sent after the transaction has ended. */
  #last: Promise<unknown> = Promise.resolve();
  #isWorking = true;
  #failure: Error | undefined;

  static async begin(client: PostgresClient, name: string): Promise<GuardedTransaction> {
    const { processID = 0 } = client as { readonly processID?: number };
    const text = `BEGIN;
      SELECT set_config('default_transaction_read_only', 'on', false) WHERE pg_backend_pid() = ${Number(processID)};
      COMMIT AND CHAIN;
      DECLARE troupe_commit_guard CURSOR WITH HOLD FOR SELECT current_setting('only the coordinator may commit');
      SELECT txid_current() AS xid, current_setting('role') AS role, ${SERVER} AS server,
        pg_backend_pid() = ${Number(processID)} AS "isDirect", pg_advisory_xact_lock(${lockKeyOf(name)})`;
    return new GuardedTransaction(client, name, (await queryOn<Begun>(client, text))[0] as Begun);
  }

  private constructor(client: PostgresClient, name: string, begun: Begun) {
    this.#client = client;
    this.#name = name;
    this.begun = begun;
  }

  /** Calls the user's function, and prepares the transaction unless it returns false. @returns the vote */
  async run(work: (client: PostgresClient) => unknown): Promise<boolean> {
    let vote: boolean;
    try {
      vote = (await work({ query: (text, values) => this.#enqueue(text, values) })) !== false;
    } finally {
      // A late statement must not reach the next transaction on this connection.
      this.#isWorking = false;
    }
    await this.#last;
    if (this.#failure !== undefined) throw this.#failure;
    if (vote) await this.#beforePrepare();
    // A SET outlasts PREPARE TRANSACTION, even if the transaction is rolled back later.
    await this.#client.query(`${vote ? `PREPARE TRANSACTION ${quoted(this.#name)}` : 'ROLLBACK'}; RESET ALL`);
    return vote;
  }

  #enqueue(text: string, values?: unknown[]): Promise<Result> {
    if (!this.#isWorking) return Promise.reject(new Error('Await all statements before prepare returns.'));
    const result = this.#last.then(() => this.#query(text, values));
    this.#last = result.catch(() => {});
    return result;
  }

  async #query(text: string, values?: unknown[]): Promise<Result> {
    if (this.#failure !== undefined) throw this.#failure;
    const result = await this.#send(text, values).catch(async (error: unknown) => {
      if (sqlStateOf(error) !== undefined) await this.#mustBeOpen();
      throw error;
    });
    const commands = [result].flat().map((each) => (each as { readonly command?: string }).command);
    // A rollback to a savepoint has the same tag as one that ends the transaction.
    if (commands.includes('ROLLBACK') || commands.includes('COMMIT')) await this.#mustBeOpen();
    if (commands.includes('BEGIN') || commands.includes('START')) throw controlError('begin');
    return result;
  }

  /** Query builders pass an object instead of the text. */
  #send(query: string | { readonly text: string }, values?: unknown[]): Promise<Result> {
    const config = typeof query === 'string' ? { text: query } : query;
    if (this.begun.isDirect || !MAY_ROLL_BACK.test(config.text)) return this.#client.query(query as string, values);
    return queryExtended(this.#client, config, values);
  }

  async #mustBeOpen(): Promise<void> {
    // This fails in a failed transaction or on a broken connection, where no other statement can commit either.
    const text = 'SELECT txid_current_if_assigned() AS xid';
    const rows = await queryOn<Pick<Begun, 'xid'>>(this.#client, text).catch(() => undefined);
    if (rows !== undefined && rows[0]?.xid !== this.begun.xid) throw (this.#failure = controlError('end'));
  }

  /**
   * Closes the cursor, and undoes a `SET ROLE`, because only the role that prepares a transaction may finish it.
   * Deferred triggers run first, so that they still have the role that the user chose.
   */
  async #beforePrepare(): Promise<void> {
    const { xid, role } = this.begun;
    const text = "CLOSE ALL; SELECT txid_current_if_assigned() AS xid, current_setting('role') AS role";
    const [now] = await queryOn<Begun>(this.#client, text).catch((error: unknown) => {
      if (sqlStateOf(error) !== IN_FAILED_TRANSACTION) throw error;
      throw new Error('PostgreSQL rolled back, because a statement had failed');
    });
    if (now?.xid !== xid) throw controlError('end');
    if (now.role !== role)
      await this.#client.query(`SET CONSTRAINTS ALL IMMEDIATE; SELECT set_config('role', ${quoted(role)}, false)`);
  }
}

type QueryClass = new (config: object, values?: unknown[]) => { requiresPreparation?(): boolean };

/** Sends a query in the extended protocol. `pg` 8.11 ignores `queryMode`, so its query object is adjusted instead. */
function queryExtended(client: PostgresClient, given: object, values?: unknown[]): Promise<Result> {
  const config = { ...given, queryMode: 'extended' };
  const { Query } = client.constructor as { readonly Query?: QueryClass };
  const query = Query && new Query(config, values);
  if (query?.requiresPreparation?.() !== false) return client.query(config as never, values);
  return new Promise((resolve, reject) => {
    const callback = (error: unknown, result: Result): void => (error ? reject(error) : resolve(result));
    void client.query(Object.assign(query, { callback, requiresPreparation: () => true }) as never);
  });
}

/** Query builders send these statements by themselves. */
function controlError(verb: 'begin' | 'end'): Error {
  return new Error(`Cannot ${verb} a transaction: prepare already runs in a transaction. Use a savepoint instead`);
}
