/**
 * The rows of the embedded store.
 *
 * | Key | Value |
 * | `0`, shard | the epoch, as a 64-bit float |
 * | `1`, id | `dueAt` as a 64-bit float (NaN for none), then the record |
 * | `2`, `dueAt` in 6 bytes, id | the shard |
 * | `3` | the format of the rows below in one byte, then the number of the latest collection |
 * | `4`, id | the number of the entity's collection, in 6 bytes |
 * | `5`, number, item key | the item's value |
 * | `6`, number | nothing: the collection was dropped, and its items are being deleted |
 *
 * An id is the length of the type in one byte, the type and the key. Numbers and text are big-endian.
 */

import type { DueEntity, EntityId } from './entity-store.ts';
import { textBytesAfter, textOf } from './text-bytes.ts';

export const Tag = { Epoch: 0, Entity: 1, Due: 2, Collections: 3, Collection: 4, Item: 5, Dropped: 6 } as const;
const NUMBER_BYTES = 6;
export const DUE_MAX: number = 2 ** (8 * NUMBER_BYTES) - 2;
export const FLOAT_BYTES = 8;

export const epochKey = (shard: number): Buffer => Buffer.from([Tag.Epoch, shard]);

export function entityKey({ type, key }: EntityId): Buffer {
  const bytes = textBytesAfter(2, type + key);
  bytes[0] = Tag.Entity;
  bytes[1] = type.length;
  return bytes;
}

export function itemKey(collection: number, key: string): Buffer {
  const bytes = textBytesAfter(1 + NUMBER_BYTES, key);
  bytes[0] = Tag.Item;
  bytes.writeUIntBE(collection, 1, NUMBER_BYTES);
  return bytes;
}

/** @param entity The result of `entityKey`. */
export const dueKey = (dueAt: number, entity: Buffer): Buffer =>
  numbered(Tag.Due, Math.max(0, dueAt), entity.subarray(1));

/** The inverse of `dueKey`. */
export function dueOf(key: Buffer): DueEntity {
  const id = afterNumber(key);
  const text = textOf(id.subarray(1));
  return { type: text.slice(0, id[0]), key: text.slice(id[0]), dueAt: numberOf(key) };
}

/** Returns the byte `first`, a number, and the bytes of `rest`. */
export function numbered(first: number, number: number, rest?: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(1 + NUMBER_BYTES + (rest?.length ?? 0));
  bytes[0] = first;
  bytes.writeUIntBE(number, 1, NUMBER_BYTES);
  if (rest !== undefined) bytes.set(rest, 1 + NUMBER_BYTES);
  return bytes;
}

/** Returns the number in a result of `numbered`, or in the value of a row `4`. */
export const numberOf = (bytes: Buffer, offset = 1): number => bytes.readUIntBE(offset, NUMBER_BYTES);

export const afterNumber = (bytes: Buffer): Buffer => bytes.subarray(1 + NUMBER_BYTES);

/** Returns the smallest key that sorts after `key`. */
export const nextKey = (key: Buffer): Buffer => Buffer.concat([key, Buffer.alloc(1)]);

/** Returns a 64-bit float, followed by the bytes of `rest`. */
export function withFloat(value: number, rest?: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(FLOAT_BYTES + (rest?.length ?? 0));
  bytes.writeDoubleBE(value);
  if (rest !== undefined) bytes.set(rest, FLOAT_BYTES);
  return bytes;
}
