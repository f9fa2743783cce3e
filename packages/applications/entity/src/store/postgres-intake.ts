/**
 * The intake of a queue: items that any process appends to the queue's collection, without its owner. The owner deletes
 * them in the save that admits their messages, so each is admitted once, and every backup has it exactly once.
 *
 * Writers lock the collection's row until they commit. Positions and ids therefore increase in the order of the commits,
 * and the owner can read from a cursor. The owner replaces the last item that it takes with a marker, from which the next
 * writer continues. Each write is one request, so a paused process holds no lock.
 */

import { DURABLY, quoted, sqlStateOf } from '@troupe/postgres/internal';
import { threshold } from '@troupe/protocol/internal';
import { NEW_COLLECTION } from './postgres-statements.ts';
import type { Query } from './postgres-tables.ts';
import { textBytes, textOf } from './text-bytes.ts';

/** The key of an item is the prefix, the position of its last message, a slash, and the id of that message. */
export const INTAKE_PREFIX = '#q/';
/** The digits of a position or an id. */
export const INTAKE_DIGITS = 16;
/** Follows the key of an item in that of its marker. */
export const INTAKE_MARKER = '.';
/** Follows the type of a staged row that `collect` moves to the intake. */
export const DIRECT = ' direct';

const MOVES_MAX = threshold('entity.postgres-intake.movesMax', 256, [1, 2, 5]);

/** An item that is written with a message. Its value is `head`, followed by the digits of the message's id. */
export interface IntakeNote {
  readonly key: string;
  readonly head: Uint8Array;
}

/** The messages that a producer appends as one item. */
export interface IntakeBatch {
  readonly value: Uint8Array;
  /** One element for each message. */
  readonly notes: readonly (IntakeNote | undefined)[];
  /** The highest position that the batch may reach. */
  readonly positionMax: number;
  /** The keys of the items that must not exist, unless they have one of the `ignored` values. */
  readonly absent: readonly string[];
  readonly ignored: readonly Uint8Array[];
}

export type Appended =
  /** The ids of a batch are consecutive odd numbers. */
  | { readonly outcome: 'stored'; readonly position: number; readonly lastId: number }
  | { readonly outcome: 'found'; readonly items: readonly (readonly [key: string, value: Uint8Array])[] }
  | { readonly outcome: 'unknown'; readonly error: unknown }
  | { readonly outcome: 'full' };

/** A queue at one moment. */
export interface IntakeView {
  /** Undefined if the queue needs `prepare`. */
  readonly record: Uint8Array | undefined;
  /** The position of the last message that has been appended. */
  readonly position: number;
  /** The number of committed rows that have not been moved to the intake. */
  readonly staged: number;
}

interface Head {
  readonly type: string;
  /** The position of the last message, or 0 if the owner has taken it. */
  readonly position: number;
  readonly hasStaged: boolean;
}

/** A `bigint` is read as text. As a float, it would be rounded according to the server's `extra_float_digits`. */
type Stored<T> = Omit<T, 'position'> & { readonly position: string };

export const bytes = (value: Uint8Array): string =>
  `E'\\\\x${Buffer.from(value.buffer, value.byteOffset, value.length).toString('hex')}'::bytea`;
const text = (value: string): string => bytes(textBytes(value));
const digits = (number: string): string => `lpad((${number})::text, ${INTAKE_DIGITS}, '0')`;
const keyOf = (position: string, id: string): string =>
  `${text(INTAKE_PREFIX)} || decode(regexp_replace(${digits(position)} || ${digits(id)}, '.', E'003\\\\&', 'g'), 'hex')`;
const numberAt = (key: string, index: number): string =>
  `coalesce(replace(encode(substr(${key}, ${2 * (INTAKE_PREFIX.length + index * INTAKE_DIGITS) + 1}, ${2 * INTAKE_DIGITS}),
    'escape'), E'\\\\000', '')::bigint, 0)`;
const KEY_BYTES = 2 * (INTAKE_PREFIX.length + 2 * INTAKE_DIGITS);
const CLOCK_ID = '((extract(epoch FROM clock_timestamp()) * 1000000)::bigint | 1)';

/** Whether a statement that has failed cannot have committed. */
function hadNoEffect(error: unknown): boolean {
  const state = sqlStateOf(error);
  const { syscall } = ((error as Error).cause ?? {}) as NodeJS.ErrnoException;
  return state === undefined ? syscall === 'connect' : !/^(08|57P0[12]|XX)/.test(state);
}

/** Methods reject with TROUPE_ENTITY_STORE_UNAVAILABLE. */
export class Intake {
  private readonly query: Query;
  private readonly table: string;

  constructor(query: Query, table: string) {
    this.query = query;
    this.table = table;
  }

  /** Creates the collections of queues, and the records that are given, unless they exist. */
  async prepare(queues: readonly { type: string; shard: number; record: Uint8Array | undefined }[]): Promise<void> {
    const { table } = this;
    const rows = queues.map(
      ({ type, shard, record }) => `(${text(type)}, ${shard}, ${record ? bytes(record) : 'NULL::bytea'})`,
    );
    await this.query(`WITH queue (type, shard, record) AS (VALUES ${rows.join()}),
      linked AS (INSERT INTO ${table}_collections SELECT type, '', ${NEW_COLLECTION(table)} FROM queue ORDER BY type ON CONFLICT DO NOTHING)
      INSERT INTO "${table}" SELECT type, '', shard, record FROM queue WHERE record IS NOT NULL ORDER BY type ON CONFLICT DO NOTHING`);
  }

  async view(type: string): Promise<IntakeView> {
    const { table } = this;
    const [row] = await this.query<Stored<IntakeView>>(`SELECT ${numberAt('last', 0)} AS position,
        (SELECT record FROM "${table}" WHERE type = ${text(type)} AND key = '') AS record,
        (SELECT count(*)::integer FROM ${table}_staged WHERE type IN (${quoted(type)}, ${quoted(type + DIRECT)})) AS staged
      FROM (${this.lastOf(text(type))}) AS queue`);
    const record = row?.record ? new Uint8Array(row.record) : undefined;
    return { position: Number(row?.position ?? 0), staged: row?.staged ?? 0, record };
  }

  /** Returns those of the queues that have messages which their owners have not taken. */
  async waiting(types: readonly string[]): Promise<Head[]> {
    const rows = types.map((type) => `(${quoted(type)}, ${text(type)})`);
    const stored = await this.query<Stored<Head>>(`SELECT name AS type, ${this.hasStaged('name')} AS "hasStaged",
        coalesce((SELECT ${numberAt('last', 0)} FROM (${this.lastOf('stored')}) AS queue WHERE octet_length(last) = ${KEY_BYTES}), 0) AS position
      FROM (VALUES ${rows.join()}) AS wanted (name, stored)`);
    const heads = stored.map((head) => ({ ...head, position: Number(head.position) }));
    return heads.filter(({ position, hasStaged }) => position > 0 || hasStaged);
  }

  /** Returns the position up to which the owner must read to have all committed messages, or 0 if it has them. */
  async collect(type: string): Promise<number> {
    const [head] = await this.waiting([type]);
    return head?.hasStaged ? await this.moveStaged(type) : (head?.position ?? 0);
  }

  /** Appends a batch after all staged messages that have committed. It rejects only if nothing was stored. */
  async append(type: string, batch: IntakeBatch): Promise<Appended> {
    let appended = await this.insert(type, batch, this.hasStaged(quoted(type)));
    while (appended === undefined) {
      await this.moveStaged(type);
      appended = await this.insert(type, batch, 'false');
    }
    return appended;
  }

  /** Returns undefined if the SQL expression `isBehind` is true, or the queue has no collection. */
  private async insert(type: string, batch: IntakeBatch, isBehind: string): Promise<Appended | undefined> {
    const { value, notes, positionMax, absent, ignored } = batch;
    const items = `${this.table}_items`;
    const count = notes.length;
    const noted = notes.flatMap((note, index) =>
      note === undefined ? [] : [`(${text(note.key)}, ${bytes(note.head)}, ${2 * (index + 1)})`],
    );
    const found =
      absent.length === 0
        ? 'NULL'
        : `(SELECT string_agg(encode(key, 'hex') || ':' || encode(value, 'hex'), ' ') FROM ${items}
            WHERE collection = queue.collection AND key IN (${absent.map(text).join()})
            AND value <> ALL(ARRAY[${ignored.map(bytes).join()}]::bytea[]))`;
    const writeNotes = `UNION ALL SELECT collection, key, head || ${digits('id + step')}::bytea
      FROM accepted, (VALUES ${noted.join()}) AS note (key, head, step)
      ON CONFLICT (collection, key) DO UPDATE SET value = excluded.value`;
    type Row = { position: string; id: string; found: string | null; behind: boolean };
    let row: Row | undefined;
    try {
      [row] = await this.locked<Row>(
        type,
        `, ${isBehind} AS behind, ${found} AS found`,
        `accepted AS (SELECT * FROM tail WHERE NOT behind AND found IS NULL AND position + ${count} <= ${positionMax}),
        written AS (
          INSERT INTO ${items} SELECT collection, ${keyOf(`position + ${count}`, `id + ${2 * count}`)}, ${bytes(value)} FROM accepted
          ${noted.length > 0 ? writeNotes : ''})
        SELECT position, id, found, behind FROM tail`,
      );
    } catch (error) {
      if (hadNoEffect(error)) throw error;
      return { outcome: 'unknown', error };
    }
    if (row === undefined || row.behind) return undefined;
    if (row.found !== null) {
      const pairs = row.found.split(' ').map((pair) => pair.split(':').map((hex) => Buffer.from(hex, 'hex')));
      return {
        outcome: 'found',
        items: pairs.map(([key, item]) => [textOf(key as Buffer), new Uint8Array(item as Buffer)]),
      };
    }
    const position = Number(row.position) + count;
    if (position > positionMax) return { outcome: 'full' };
    return { outcome: 'stored', position, lastId: Number(row.id) + 2 * count };
  }

  /** Moves the committed direct rows to the intake, each as one item, and creates a missing collection. Returns the last position. */
  async moveStaged(type: string): Promise<number> {
    const [staged, items] = [`${this.table}_staged`, `${this.table}_items`];
    const direct = quoted(type + DIRECT);
    let upTo = `(SELECT max(position) FROM ${staged} WHERE type = ${direct})`;
    for (;;) {
      const limit = MOVES_MAX.value;
      const [row] = await this.locked<{ position: string; count: number; upTo: string | null }>(
        type,
        '',
        `moved AS (
          DELETE FROM ${staged} WHERE EXISTS (TABLE tail) AND ctid = ANY(ARRAY(
            SELECT ctid FROM ${staged} WHERE type = ${direct} AND position <= ${upTo} ORDER BY position LIMIT ${limit}))
          RETURNING *),
        numbered AS (SELECT random, message, row_number() OVER (ORDER BY position) AS step FROM moved),
        written AS (
          INSERT INTO ${items} SELECT collection, ${keyOf('position + step', 'id + 2 * step')}, message FROM tail, numbered),
        noted AS (
          INSERT INTO ${items} SELECT collection, decode(split_part(random, ' ', 2), 'hex'),
            decode(split_part(random, ' ', 3), 'hex') || ${digits('id + 2 * step')}::bytea
          FROM tail, numbered WHERE strpos(random, ' ') > 0 ORDER BY step ON CONFLICT DO NOTHING)
        SELECT position + count AS position, count::integer, ${upTo}::bigint AS "upTo"
        FROM tail, (SELECT count(*) FROM numbered) AS total`,
      );
      if (row === undefined) await this.prepare([{ type, shard: 0, record: undefined }]);
      else if (row.count < limit) return Number(row.position);
      else upTo = `${row.upTo}`;
    }
  }

  /**
   * Runs the rest of a WITH query under the queue's lock. `tail` has the last position, the id before the next one, and
   * `columns`. The query is a separate statement, so that its snapshot is taken after the wait for the lock.
   */
  private locked<Row>(type: string, columns: string, rest: string): Promise<Row[]> {
    return this.query<Row>(`SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SET LOCAL enable_seqscan = off; SET LOCAL jit = off;
      SELECT ${DURABLY} FROM ${this.table}_collections WHERE type = ${text(type)} AND key = '' FOR UPDATE;
      WITH tail AS MATERIALIZED (
        SELECT collection, ${numberAt('last', 0)} AS position, greatest(${numberAt('last', 1)}, ${CLOCK_ID}) AS id ${columns}
        FROM (${this.lastOf(text(type))}) AS queue),
      ${rest}`);
  }

  /** Selects the collection of a queue, and the last key of its intake. */
  private lastOf(type: string): string {
    const { table } = this;
    return `SELECT collection, (
        SELECT key FROM ${table}_items WHERE collection = own.collection
        AND key > ${text(INTAKE_PREFIX)} AND key < ${text(`${INTAKE_PREFIX}:`)} ORDER BY key DESC LIMIT 1) AS last
      FROM ${table}_collections AS own WHERE type = ${type} AND key = '' OFFSET 0`;
  }

  private hasStaged(name: string): string {
    return `(SELECT position FROM ${this.table}_staged WHERE type = ${name} || '${DIRECT}' ORDER BY position LIMIT 1) IS NOT NULL`;
  }
}
