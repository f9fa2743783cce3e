/**
 * The form in which data moves between stores: the rows of the embedded store, in any order. Every store can be read as
 * such rows and created from them. A message that waits in PostgreSQL's staging table is a record of the type `#staged`.
 */

import { hashKey } from '@troupe/hash-ring';
import { threshold } from '@troupe/protocol/internal';
import { DUE_MAX, dueKey, entityKey, FLOAT_BYTES, numbered, Tag, withFloat } from '../embedded-rows.ts';
import { type EntityId, SHARDS } from '../entity-store.ts';
import type { StagedId } from '../postgres-staging.ts';
import { textOf } from '../text-bytes.ts';

export type Row = readonly [key: Buffer, value: Buffer];
export type RowPages = AsyncIterable<readonly Row[]>;

export const STAGED = '#staged';
export const COLLECTIONS_FORMAT = 1;
const PAGE_BYTES = threshold('entity.transfer.pageBytes', 2 ** 19, [1, 64, 1_024]);
/** The digits of the largest `bigint`. */
const POSITION_DIGITS = 19;
/** It is longer than any key. */
const LAST = Buffer.alloc(1_800, 0xff);

/** Views bytes as a buffer, without a copy. */
export const bufferOf = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);

/** Returns the rows of a record and of its reminder. */
export function recordRows(id: EntityId, shard: number, record: Uint8Array, dueAt: number | undefined): Row[] {
  const key = entityKey(id);
  if (dueAt === undefined) return [[key, withFloat(Number.NaN, record)]];
  const at = Math.min(dueAt, DUE_MAX);
  return [
    [key, withFloat(at, record)],
    [dueKey(at, key), Buffer.of(shard)],
  ];
}

/** The inverse of `recordRows`, for its first row. */
export function recordOf([key, value]: Row): EntityId & {
  readonly record: Buffer;
  readonly dueAt: number | undefined;
} {
  const dueAt = value.readDoubleBE();
  return { ...idOf(key), record: value.subarray(FLOAT_BYTES), dueAt: Number.isNaN(dueAt) ? undefined : dueAt };
}

/** Returns the entity in the key of a record or of a collection. */
export function idOf(key: Buffer): EntityId {
  const text = textOf(key.subarray(2));
  return { type: text.slice(0, key[1]), key: text.slice(key[1]) };
}

export const collectionRow = (id: EntityId, number: number): Row => [
  entityKey(id).fill(Tag.Collection, 0, 1),
  numbered(0, number).subarray(1),
];

/** Returns the row that holds the number of the latest collection. */
export const collectionsRow = (latest: number): Row => [
  Buffer.of(Tag.Collections),
  numbered(COLLECTIONS_FORMAT, latest),
];

/** Returns the key of a staged message. The keys of one receiving type sort by position. */
export const stagedKey = (type: string, [position, random]: StagedId): string =>
  `${type}/${position.padStart(POSITION_DIGITS, '0')}/${random}`;

/** Returns the rows that carry a staged message in a backup. */
export const stagedRows = (type: string, id: StagedId, message: Uint8Array): Row[] =>
  recordRows({ type: STAGED, key: stagedKey(type, id) }, 0, message, undefined);

/** The inverse of `stagedKey`. */
export function stagedOf(key: string): { readonly type: string; readonly id: StagedId } {
  const [type = '', position = '', ...random] = key.split('/');
  return { type, id: [String(BigInt(position)), random.join('/')] };
}

/** Returns a key that sorts after all keys with this prefix, and before all greater ones. */
export function afterPrefix(prefix: Buffer): Buffer {
  const end = Buffer.from(prefix.subarray(0, prefix.findLastIndex((byte) => byte < 0xff) + 1));
  if (end.length === 0) return LAST;
  (end[end.length - 1] as number)++;
  return end;
}

/** Groups rows into pages of a bounded size. */
export function* inPages(rows: Iterable<Row>): Generator<Row[], void> {
  let [page, bytes] = [[] as Row[], 0];
  for (const row of rows) {
    page.push(row);
    bytes += row[0].length + row[1].length;
    if (bytes < PAGE_BYTES.value) continue;
    yield page;
    [page, bytes] = [[], 0];
  }
  if (page.length > 0) yield page;
}

/** Rows omit the shard of a record. It matters only for reminders, which belong to the shard of their entity. */
export const shardOfRecord = ({ type, key }: EntityId): number => hashKey(`${type}/${key}`) % SHARDS;
