/** Validation shared by all stores. It runs before any part of a batch takes effect. */

import { preview, type TroupeError, truncate } from '@troupe/protocol';
import { storageError } from './errors.ts';
import { type BlobStatus, type LogStore, type StoreBatch, VOLUME_BOUNDS } from './store.ts';

/** Overhead counted for each part of a batch, so that empty parts also count towards the memory limit. */
const PART_BYTES = 64;
/** Names of stores, values and blobs are restricted to ASCII, so that every implementation can sort and print them. */
const NAME = /^[\w.:/@-]+$/;

/** The state of the store before the batch. */
export type Target = Pick<LogStore, 'name' | 'firstIndex' | 'lastIndex' | 'get' | 'names'> & {
  blob(name: string): BlobStatus | undefined;
};

/** Validates a batch and returns the bytes that it occupies until it is durable. @throws TROUPE_STORAGE_BATCH */
export function checkBatch(target: Target, batch: StoreBatch): number {
  const reject = (message: string, part: string) => refusal(target.name, message, part);
  const log = boundsAfter(target, batch, reject);
  let bytes = log + PART_BYTES;
  let values = 0;
  for (const [name, value] of Object.entries(batch.values ?? {})) {
    checkName(name, 'a value', target.name);
    if (value === null) continue;
    if (!(value instanceof Uint8Array)) throw reject(`bytes or null as value ${name}, got ${typeof value}`, 'values');
    if (value.length > VOLUME_BOUNDS.valueBytesMax)
      throw reject(`at most ${VOLUME_BOUNDS.valueBytesMax} bytes in value ${name}, got ${value.length}`, 'values');
    if (target.get(name) === undefined) values++;
    bytes += value.length + PART_BYTES;
  }
  if (values > 0 && target.names().length + values > VOLUME_BOUNDS.valuesMax)
    throw reject(`at most ${VOLUME_BOUNDS.valuesMax} values, got more`, 'values');
  return bytes + checkChunks(target, batch, reject);
}

type Reject = (message: string, part: string) => TroupeError;

function boundsAfter(target: Target, { compact, append }: StoreBatch, reject: Reject): number {
  let { firstIndex, lastIndex } = target;
  if (compact !== undefined) {
    if (!isIndex(compact)) throw reject(`compact to be an integer of at least 1, got ${compact}`, 'compact');
    firstIndex = Math.max(firstIndex, compact);
    lastIndex = Math.max(lastIndex, firstIndex - 1);
  }
  if (append === undefined) return 0;
  const { from, entries } = append;
  if (!isIndex(from) || from < firstIndex || from > lastIndex + 1)
    throw reject(`append.from to be between ${firstIndex} and ${lastIndex + 1}, got ${from}`, 'append');
  let bytes = 0;
  for (const entry of entries) {
    if (!(entry instanceof Uint8Array)) throw reject(`bytes as an entry, got ${typeof entry}`, 'append');
    if (entry.length > VOLUME_BOUNDS.entryBytesMax)
      throw reject(`at most ${VOLUME_BOUNDS.entryBytesMax} bytes in an entry, got ${entry.length}`, 'append');
    bytes += entry.length + PART_BYTES;
  }
  return bytes;
}

function checkChunks(target: Target, { dropBlobs, chunks }: StoreBatch, reject: Reject): number {
  if (dropBlobs === undefined && chunks === undefined) return 0;
  let bytes = 0;
  const counts = new Map<string, number>();
  for (const blob of dropBlobs ?? []) {
    checkName(blob, 'a blob', target.name);
    counts.set(blob, 0);
  }
  for (const { blob, index, bytes: chunk } of chunks ?? []) {
    checkName(blob, 'a blob', target.name);
    if (!(chunk instanceof Uint8Array)) throw reject(`bytes as a chunk of ${blob}, got ${typeof chunk}`, 'chunks');
    if (chunk.length > VOLUME_BOUNDS.chunkBytesMax)
      throw reject(`at most ${VOLUME_BOUNDS.chunkBytesMax} bytes in a chunk of ${blob}, got ${chunk.length}`, 'chunks');
    const count = counts.get(blob) ?? target.blob(blob)?.chunks ?? 0;
    if (!Number.isInteger(index) || index < 0 || index > count)
      throw reject(`a chunk index from 0 to ${count} in blob ${blob}, got ${index}`, 'chunks');
    counts.set(blob, Math.max(count, index + 1));
    bytes += chunk.length + PART_BYTES;
  }
  return bytes;
}

/** @throws TROUPE_STORAGE_BATCH */
export function checkRange(
  target: Pick<LogStore, 'name' | 'firstIndex' | 'lastIndex'>,
  from: number,
  to: number,
): void {
  const { firstIndex, lastIndex } = target;
  if (isIndex(from) && isIndex(to) && from >= firstIndex && from <= to && to <= lastIndex + 1) return;
  throw refusal(
    target.name,
    `a range of entries between ${firstIndex} and ${lastIndex + 1}, got ${from} up to ${to}`,
    'range',
  );
}

/** @throws TROUPE_STORAGE_BATCH */
export function checkName(name: string, what: string, store: string): void {
  // The pattern allows only ASCII, so the length in characters equals the length in bytes.
  if (typeof name === 'string' && name.length <= VOLUME_BOUNDS.nameBytesMax && NAME.test(name)) return;
  throw refusal(
    store,
    `the name of ${what} to be 1 to ${VOLUME_BOUNDS.nameBytesMax} of the characters A–Z a–z 0–9 _ . : / @ -, got ${preview(name)}`,
    'name',
  );
}

/** @throws TROUPE_STORAGE_OVERLOADED if `bytes` more would exceed the limit on unsynced data. */
export function checkRoom(unsynced: number, bytes: number): void {
  // Allow one oversized batch if nothing else is unsynced. Otherwise it could never be written.
  if (unsynced === 0 || unsynced + bytes <= VOLUME_BOUNDS.unsyncedBytesMax) return;
  throw storageError(
    'TROUPE_STORAGE_OVERLOADED',
    `Cannot write: ${unsynced + bytes} unsynced bytes would exceed the limit of ${VOLUME_BOUNDS.unsyncedBytesMax}. Await sync() first.`,
    { unsynced, bytes },
  );
}

function isIndex(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 1;
}

function refusal(store: string, expected: string, part: string): TroupeError {
  return storageError(
    'TROUPE_STORAGE_BATCH',
    `Invalid argument for store ${typeof store === 'string' ? truncate(store, 200) : preview(store)}: expected ${expected}.`,
    {
      store,
      part,
    },
  );
}

/** LMDB allows 1,978 bytes, of which a table uses one. */
const KEY_BYTES_MAX = 1_900;

export function checkTableKey(key: Uint8Array): void {
  if (key.length > KEY_BYTES_MAX)
    throw storageError('TROUPE_STORAGE_BATCH', `A key has ${key.length} bytes, but the limit is ${KEY_BYTES_MAX}.`);
}
