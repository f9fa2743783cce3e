/** Locks in a PostgreSQL database, with a fair queue. Waiters poll, because LISTEN does not work through every pooler. */

import { optionInvalid } from '@troupe/actors';
import { byteaArray, Connections, mustBeTableName, sqlStateOf } from '@troupe/postgres/internal';
import { nextPause, threshold } from '@troupe/protocol/internal';
import {
  type Cancel,
  type Claim,
  type Done,
  type LockCommand,
  type LockResult,
  type LockServer,
  serverBackend,
} from '../index.ts';
import {
  accessDenied,
  clientMissing,
  type ExternalBackend,
  type ExternalSettings,
  escapeKey,
  mismatch,
  report,
  soleClient,
  withoutCredentials,
} from './external.ts';
import { FORMAT, type Statements, statements } from './postgres-statements.ts';

const BATCH_MAX = threshold('lock.postgres.batchMax', 256, [1, 2, 5]);
/** The delay between a handle's checks for all of its waiting claims, in milliseconds. It doubles while none is granted. */
const POLL = { min: 4, max: 250 } as const;
/** SQLSTATE codes: a failed login or a missing privilege. */
const DENIED = /^(28...|42501)$/;
const MISMATCHES: readonly (readonly [RegExp, string])[] = [
  [/^(3D000|3F000)$/, 'Check the names of the database and the schema.'],
  [/^(42P07|42703|P0002)$/, 'Other data uses the same tables, or they were emptied. Choose another prefix.'],
  [/^53100$/, 'Free some disk space.'],
];

type Write = Exclude<LockCommand, { kind: 'info' }>;
type Outcome = { readonly outcome: 'granted' | 'busy' | 'released' | 'absent'; readonly amount: string };
type FirstClaim = { id: string; token: string | null; details: Buffer; age: string; remaining: string };

/** @throws (rejects) TROUPE_LOCK_CLIENT_MISSING, TROUPE_OPTION_INVALID */
export async function openPostgres(settings: ExternalSettings): Promise<ExternalBackend> {
  const { prefix, requestTimeout, clientOptions, tokens, warn } = settings;
  mustBeTableName('prefix', prefix);
  const target = targetOf(settings);
  // A request on a connection that hangs leaves time for another attempt.
  const timeout = Math.ceil(requestTimeout / 2);
  const connections = await Connections.open(
    { ...target, max: 2, query_timeout: timeout, connectionTimeoutMillis: requestTimeout, ...clientOptions },
    {
      log: { warn: (_fields, message) => warn(message) },
      clientMissing: (_message, cause) => clientMissing('pg', cause),
    },
  );
  const name = withoutCredentials(String(target['connectionString'] ?? target['host'] ?? 'PGHOST'));
  const server = new PostgresServer(name, connections, settings);
  return {
    ...serverBackend(server, tokens),
    servers: new Map([[name, serverBackend(server)]]),
    // The first request has checked the settings and read the counter.
    inspect: async () => {},
    // A statement on a server that hangs would delay this until its timeout.
    close: () => void connections.close().catch(() => {}),
  };
}

function targetOf(settings: ExternalSettings): Record<string, unknown> {
  const pool = soleClient<{ options: Record<string, unknown> }>(settings, 'pg: a Pool', 'totalCount');
  // The password is not enumerable.
  if (pool !== undefined) return { ...pool.options, password: pool.options['password'] };
  const { addresses } = settings;
  const [address = ''] = addresses;
  if (addresses.length > 1) throw optionInvalid('the number of PostgreSQL servers', '1, the primary', addresses.length);
  const [, host, port] = /^([\w.-]+)(?::(\d+))?$/.exec(address) ?? [];
  return host === undefined ? { connectionString: address } : { host, port };
}

class PostgresServer implements LockServer {
  readonly #name: string;
  readonly #connections: Connections;
  readonly #settings: ExternalSettings;
  readonly #sql: Statements;
  /** One batch is in flight, so that a release cannot overtake the request that creates its claim. */
  readonly #queue: { readonly command: Write; readonly done: Done<LockResult> }[] = [];
  #isWriting = false;
  /** Reads run one at a time, which leaves the other connection to renewals. */
  #reading: Promise<unknown> = Promise.resolve();
  #nextRead: { readonly keys: Set<string>; readonly rows: Promise<Map<string, FirstClaim>> } | undefined;
  readonly #wakers = new Map<string, () => void>();
  /** The keys of the claims that are in a queue, by id. */
  readonly #waiting = new Map<string, string>();
  #pollDelay: number = POLL.max;
  #cancelPoll: Cancel | undefined;
  #preparing: Promise<void> | undefined;

  constructor(name: string, connections: Connections, settings: ExternalSettings) {
    this.#name = `PostgreSQL at ${name}`;
    this.#connections = connections;
    this.#settings = settings;
    this.#sql = statements(settings.prefix);
  }

  execute(command: LockCommand, done: Done<LockResult>): void {
    if (command.kind === 'info') return void report(this.#info(command.key), done);
    this.#queue.push({ command, done });
    if (this.#isWriting) return;
    this.#isWriting = true;
    queueMicrotask(() => void this.#writeAll());
  }

  watch({ id }: Claim, wake: () => void): Cancel {
    this.#wakers.set(id, wake);
    return () => {
      this.#wakers.delete(id);
      this.#waiting.delete(id);
    };
  }

  async #writeAll(): Promise<void> {
    while (this.#queue.length > 0) {
      const batch = this.#queue.splice(0, BATCH_MAX.value);
      await this.#query<Outcome>(this.#sql.apply, ...columnsOf(batch.map(({ command }) => command))).then(
        (rows) => {
          for (const [index, { command, done }] of batch.entries())
            done(this.#onOutcome(command, rows[index] as Outcome));
        },
        (error: unknown) => {
          // The client repeats the requests that it still needs, so none pile up while the server is down.
          for (const { done } of [...batch, ...this.#queue.splice(0)]) done({ kind: 'failed', error });
        },
      );
    }
    this.#isWriting = false;
  }

  #onOutcome(command: Write, { outcome: kind, amount }: Outcome): LockResult {
    const { id, key } = command;
    const isNew = kind === 'busy' && this.#wakers.has(id) && !this.#waiting.has(id);
    if (isNew) this.#waiting.set(id, key);
    else if (kind !== 'busy') this.#waiting.delete(id);
    if ((isNew || kind === 'released') && this.#pollDelay > POLL.min) this.#pollAfter(POLL.min);
    if (kind === 'busy') return { kind, retryAfter: Number(amount) };
    return kind === 'granted' ? { kind, token: Number(amount), ttl: (command as Claim).ttl } : { kind };
  }

  #pollAfter(delay: number): void {
    this.#cancelPoll?.();
    this.#pollDelay = this.#waiting.size === 0 ? POLL.max : delay;
    if (this.#waiting.size === 0) return;
    this.#cancelPoll = this.#settings.scheduler.after(delay, async () => {
      this.#pollDelay = nextPause(POLL, delay);
      const first = await this.#firstClaims(this.#waiting.values()).catch(() => undefined);
      for (const { id } of first?.values() ?? []) if (this.#waiting.has(id)) this.#wakers.get(id)?.();
      this.#pollAfter(this.#pollDelay);
    });
  }

  async #info(key: string): Promise<LockResult> {
    const claim = (await this.#firstClaims([key])).get(escapeKey(key));
    if (claim === undefined || claim.token === null) return { kind: 'absent' };
    const [age, remaining] = [Number(claim.age), Number(claim.remaining)];
    return { kind: 'holder', token: Number(claim.token), details: claim.details.toString(), age, remaining };
  }

  /** Adds keys to the next read, and resolves with its claims by escaped key. */
  #firstClaims(wanted: Iterable<string>): Promise<Map<string, FirstClaim>> {
    if (this.#nextRead === undefined) {
      const keys = new Set<string>();
      const rows = this.#reading.then(async () => {
        this.#nextRead = undefined;
        const found = await this.#query<FirstClaim & { key: string }>(this.#sql.holders, [...keys]);
        return new Map(found.map((row) => [row.key, row]));
      });
      this.#nextRead = { keys, rows };
      this.#reading = rows.catch(() => {});
    }
    for (const key of wanted) this.#nextRead.keys.add(escapeKey(key));
    return this.#nextRead.rows;
  }

  async #query<Row>(text: string, ...values: unknown[]): Promise<Row[]> {
    try {
      await (this.#preparing ??= this.#prepare());
      return await this.#connections.query<Row>(text, ...values);
    } catch (error) {
      // The next connection may reach a server that has lost data.
      this.#preparing = undefined;
      const state = sqlStateOf(error) ?? '';
      if (DENIED.test(state)) throw accessDenied(this.#name, error as Error, `${this.#settings.prefix}_*`);
      const remedy = MISMATCHES.find(([pattern]) => pattern.test(state))?.[1];
      throw remedy === undefined ? error : mismatch(this.#name, error as Error, remedy);
    }
  }

  /** Creates the tables if they are missing, and checks their format and their counter. */
  async #prepare(): Promise<void> {
    const { tokens, prefix } = this.#settings;
    const { highest } = tokens;
    await this.#connections.query(this.#sql.create);
    const [row] = await this.#connections.query<{ format: number; token: string }>(this.#sql.counter);
    if (row?.format !== FORMAT) {
      const cause = new Error(`the table ${prefix}_counter has format ${row?.format}`);
      throw mismatch(this.#name, cause, 'Use the version of Troupe that wrote it, or another prefix.');
    }
    if (Number(row.token) < highest) tokens.reportLoss(highest);
    tokens.observe(Number(row.token));
  }
}

const columnsOf = (commands: readonly Write[]): unknown[] => [
  commands.map((each) => (each.kind === 'acquire' && each.waits ? 'wait' : each.kind)),
  commands.map(({ key }) => escapeKey(key)),
  commands.map(({ id }) => id),
  commands.map((each) => ('ttl' in each ? each.ttl : null)),
  byteaArray(commands.map((each) => ('details' in each ? Buffer.from(each.details) : undefined))),
  commands.map((each) => ('token' in each ? each.token : null)),
];
