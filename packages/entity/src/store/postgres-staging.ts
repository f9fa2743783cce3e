/** The table of messages that applications have written in their own SQL transactions. A relay moves them to entities. */

import { optionInvalid } from '@troupe/actors';
import { DURABLY, quoted, sqlStateOf } from '@troupe/postgres/internal';
import { threshold } from '@troupe/protocol/internal';
import { bytes, Intake } from './postgres-intake.ts';
import { SERVER, type ServerWatch } from './postgres-server.ts';
import { prepareTables, type Query } from './postgres-tables.ts';
import { textBytes } from './text-bytes.ts';

/** The bounds on the messages that one read returns. A larger message is returned alone. */
const READ_MAX = {
  messages: threshold('entity.postgres-staging.readMessages', 256, [1, 2, 5]),
  bytes: threshold('entity.postgres-staging.readBytes', 2 ** 18, [1, 64, 1_024]),
} as const;
const UNDEFINED_TABLE = '42P01';
const NOT_NULL_VIOLATION = '23502';
const DIVISION_BY_ZERO = '22012';
/** A setting that ends with its transaction, so the next statement sees it only inside a transaction block. */
const MARKER = 'troupe.in_transaction';
const IF_OPEN = ` AND 1 / (current_setting('${MARKER}', true) IS NOT DISTINCT FROM 'on')::integer = 1`;

/** An open PostgreSQL transaction: a `pg` client that has run `BEGIN`, or an adapter for an ORM's transaction. */
export interface SqlTransaction {
  /** Runs a statement with the parameters `$1`, `$2` and so on, and rejects if it fails. Its result is ignored. */
  query(text: string, values: unknown[]): PromiseLike<unknown>;
}

/** @internal Locates the table for a client that may have another `search_path`, or be connected to the wrong database. */
export interface StagingTarget {
  /** The table's name with its schema. */
  readonly table: string;
  /** A random value that only this store has. */
  readonly token: string;
  /** Whether the store also has the collections that hold the intakes of queues. */
  hasIntake?: boolean;
}

/** Positions can repeat after a failover or a copy of the table, so each message also has a random part. */
export type StagedId = readonly [position: string, random: string];

export interface StagedRow {
  readonly id: StagedId;
  readonly message: Uint8Array;
}

export type NewStagedRow = readonly [type: string, random: string, message: Uint8Array];

/** The messages that a relay has saved, with the lease under which it reports them. */
export interface Forwarded {
  readonly ids: readonly StagedId[];
  readonly shard: number;
  readonly epoch: number;
}

/** What one node knows about the staged messages of a namespace. */
export class StagingLink {
  target: StagingTarget | undefined = undefined;
  /** Set on the node that polls. */
  onStaged: (() => void) | undefined = undefined;
}

/** The committed messages of one type that may not have reached their receivers. */
export interface Backlog {
  /** The highest position in the table. */
  readonly last: string | null;
  /** Whether the saved record of the relay has an outbox. */
  readonly isSending: boolean;
}

/** The staged messages of a store. */
export interface Staging {
  readonly target: StagingTarget;
  intake?: Intake;
  /** Called once the tables of collections have been opened. */
  addIntake(query: Query): void;
  /** Commits a row on the store's own connection. */
  insert(row: NewStagedRow): Promise<void>;
  /** Like `insert`, unless this method has staged a message for the same entity. It then resolves with that message. */
  insertFirst(type: string, key: string, message: Uint8Array): Promise<Uint8Array | undefined>;
  /** Resolves with the message that `insertFirst` has staged for an entity, and with whether the relay may have it. */
  findFirst(type: string, relay: string, key: string): Promise<{ message?: Uint8Array; isSending: boolean }>;
  /** Resolves with those of the entity types that have committed messages. */
  pending(types: readonly string[]): Promise<string[]>;
  /** @param upTo Later positions are ignored. */
  backlog(type: string, relay: string, upTo: string | null): Promise<Backlog>;
  /** Deletes forwarded messages, and resolves with the oldest of the others. It does neither if the lease has ended. */
  advance(type: string, forwarded: Forwarded): Promise<StagedRow[]>;
}

/** The SQL expression that identifies the first staged message of an entity. */
const digestOf = (key: string): string => `encode(sha256(${bytes(textBytes(key))}), 'hex')`;

export async function openStaging(query: Query, prefix: string, server: ServerWatch): Promise<Staging> {
  await prepareTables(query, prefix, 'staged');
  const [target] = (await query(`SELECT token, relnamespace::regnamespace || '.' || relname AS "table"
    FROM ${prefix}_staged_format, pg_class WHERE pg_class.oid = '${prefix}_staged'::regclass`)) as [StagingTarget];
  const { table } = target;
  // The role may lack the privileges for this table alone.
  await query(`SELECT FROM ${table} LIMIT 0`);
  const staging: Staging = {
    target: { ...target },
    addIntake(own) {
      staging.intake = new Intake(own, prefix);
      staging.target.hasIntake = true;
    },
    async insert(row) {
      await query(`INSERT INTO ${table} (type, random, message) VALUES ($1, $2, $3) RETURNING ${DURABLY}`, ...row);
    },
    async insertFirst(type, key, message) {
      const digest = digestOf(key);
      // The query is a separate statement, so that its snapshot is taken after the wait for the lock.
      const [earlier] = await query<{ message: Buffer }>(`SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
        SELECT pg_advisory_xact_lock(hashtext(${quoted(table + type)}), hashtext(${digest})), ${DURABLY};
        WITH earlier AS (SELECT message FROM ${table} WHERE type = ${quoted(type)} AND random = ${digest} LIMIT 1),
          added AS (INSERT INTO ${table} (type, random, message)
            SELECT ${quoted(type)}, ${digest}, ${bytes(message)} WHERE NOT EXISTS (TABLE earlier))
        TABLE earlier`);
      return earlier && new Uint8Array(earlier.message);
    },
    async findFirst(type, relay, key) {
      const text = `SELECT (SELECT message FROM ${table} WHERE type = $1 AND random = ${digestOf(key)} LIMIT 1) AS message,
        EXISTS (SELECT FROM "${prefix}" WHERE type = $2 AND key = $3 AND due_at IS NOT NULL) AS "isSending"`;
      const [row] = await query<{ message?: Buffer; isSending: boolean }>(
        text,
        type,
        textBytes(relay),
        textBytes(type),
      );
      return { isSending: row?.isSending === true, ...(row?.message && { message: new Uint8Array(row.message) }) };
    },
    async pending(types) {
      const text = `SELECT type, ${SERVER} AS server FROM (SELECT) AS always LEFT JOIN unnest($1::text[]) AS wanted (type)
        ON (SELECT min(position) FROM ${table} WHERE type = wanted.type) IS NOT NULL`;
      const rows = await query<{ type: string | null; server: string }>(text, types);
      server.observe(rows[0]?.server);
      return rows.flatMap(({ type }) => type ?? []);
    },
    async backlog(type, relay, upTo) {
      const text = `SELECT max(position) AS last,
          EXISTS (SELECT FROM "${prefix}" WHERE type = $3 AND key = $4 AND due_at IS NOT NULL) AS "isSending"
        FROM ${table} WHERE type = $1 AND ($2::bigint IS NULL OR position <= $2)`;
      return (await query(text, type, upTo, textBytes(relay), textBytes(type)))[0] as Backlog;
    },
    async advance(type, { ids, shard, epoch }) {
      // After a failover, the relay's memory may be ahead of its record.
      server.mustBeUnchanged([{ shard }]);
      const text = `WITH lease AS (SELECT FROM ${prefix}_shards WHERE shard = $4 AND epoch = $5 AND ${SERVER} = $6),
        deleted AS (
          DELETE FROM ${table} WHERE EXISTS (TABLE lease) AND type = $1 AND position = ANY($2)
            AND (position || ' ' || random) = ANY($3)),
        oldest AS (
          SELECT * FROM ${table} WHERE EXISTS (TABLE lease) AND type = $1 AND (position || ' ' || random) <> ALL($3)
          ORDER BY position LIMIT ${READ_MAX.messages.value})
        SELECT position, random, message FROM (
          SELECT *, row_number() OVER so_far AS count, sum(octet_length(message)) OVER so_far AS bytes
          FROM oldest WINDOW so_far AS (ORDER BY position)) AS summed
        WHERE count = 1 OR bytes <= ${READ_MAX.bytes.value} ORDER BY position`;
      const values = [
        type,
        ids.map(([position]) => position),
        ids.map((id) => id.join(' ')),
        shard,
        epoch,
        server.current,
      ];
      const rows = await query<{ position: string; random: string; message: Buffer }>(text, ...values);
      return rows.map(({ position, random, message }) => ({
        id: [position, random],
        message: new Uint8Array(message),
      }));
    },
  };
  return staging;
}

/** Inserts a message through the application's client. @throws (rejects) TROUPE_OPTION_INVALID, and the errors of `pg` */
export async function stage(
  client: SqlTransaction,
  { table, token }: StagingTarget,
  row: NewStagedRow,
  mustBeOpen: boolean,
): Promise<void> {
  // ORMs report row counts in different ways, so the statement itself must fail in another store's database.
  const text = `INSERT INTO ${table} (type, random, message)
    VALUES ($1, (SELECT $2::text FROM ${table}_format WHERE token = $4${mustBeOpen ? IF_OPEN : ''}), $3)`;
  try {
    if (mustBeOpen) await client.query(`SELECT set_config('${MARKER}', 'on', true)`, []);
    await client.query(text, [...row, token]);
  } catch (error) {
    if (sqlStateOf(error) === DIVISION_BY_ZERO)
      throw optionInvalid(
        'transaction',
        'a client that has run BEGIN, and awaits this call before COMMIT',
        'a client outside a transaction',
      );
    if (![UNDEFINED_TABLE, NOT_NULL_VIOLATION].includes(sqlStateOf(error) ?? '')) throw error;
    throw optionInvalid('transaction', `a client of the database that has the service's ${table}`, 'another database');
  }
}
