/**
 * Keys and records of an LMDB volume. Each record carries a CRC-32 of its key and content, which detects both changed
 * bytes and a record stored under the wrong key.
 *
 * | key | record |
 * | --- | --- |
 * | `00` | fence: the newest epoch, as a leading double, which is where lmdb-js reads a record's version |
 * | `01` | the volume: format, owner, and the journal that continues from this checkpoint |
 * | `02` store | the store's name |
 * | `03` store | the first index of its log, if that is not 1 |
 * | `04` store name | a value |
 * | `05` store index | a block of consecutive entries, starting at this index |
 * | `06` store blob `00` chunk | a chunk |
 *
 * An entry belongs to the last block that starts at or before its index. A block that starts inside an earlier block
 * therefore truncates it. Compaction only advances the first index, and blocks below it are removed lazily.
 */

import { crc32 } from 'node:zlib';

/**
 * Increment this with every change to the layout above or to the journal's. Format 1 had no journal, and the journal of
 * format 2 could not drop stores. An older volume is upgraded by its first commit.
 */
export const FORMAT = 3;
export const OLDEST_FORMAT = 1;

/** Points from a checkpoint to its journal. Recovery replays that epoch's batches after `sequence`. */
export interface JournalMark {
  readonly epoch: number;
  readonly sequence: number;
  /**
   * The journal id in hex, which distinguishes journals of other volumes with the same epoch. Older versions omit it.
   */
  readonly life?: string;
}

const Tag = { Fence: 0, Volume: 1, Name: 2, First: 3, Value: 4, Block: 5, Chunk: 6 } as const;

export const FENCE_KEY: Buffer = Buffer.from([Tag.Fence]);
export const VOLUME_KEY: Buffer = Buffer.from([Tag.Volume]);

export const nameKey = (store: number): Buffer => storeKey(Tag.Name, store, 0);
export const firstKey = (store: number): Buffer => storeKey(Tag.First, store, 0);

export function valueKey(store: number, name: string): Buffer {
  const key = storeKey(Tag.Value, store, name.length);
  key.write(name, 5, 'latin1');
  return key;
}

export function blockKey(store: number, index: number): Buffer {
  const key = storeKey(Tag.Block, store, 8);
  writeIndex(key, index, 5);
  return key;
}

export function chunkKey(store: number, blob: string, index: number): Buffer {
  const key = storeKey(Tag.Chunk, store, blob.length + 5);
  key.write(blob, 5, 'latin1');
  key.writeUInt32BE(index, 6 + blob.length);
  return key;
}

function storeKey(tag: number, store: number, more: number): Buffer {
  const key = Buffer.alloc(5 + more);
  key[0] = tag;
  key.writeUInt32BE(store, 1);
  return key;
}

function writeIndex(bytes: Buffer, index: number, at: number): void {
  bytes.writeUInt32BE(Math.floor(index / 2 ** 32), at);
  bytes.writeUInt32BE(index >>> 0, at + 4);
}

function readIndex(bytes: Buffer, at: number): number {
  return bytes.readUInt32BE(at) * 2 ** 32 + bytes.readUInt32BE(at + 4);
}

export type ParsedKey =
  | { readonly kind: 'fence' }
  | { readonly kind: 'volume' }
  | { readonly kind: 'name'; readonly store: number }
  | { readonly kind: 'first'; readonly store: number }
  | { readonly kind: 'value'; readonly store: number; readonly name: string }
  | { readonly kind: 'block'; readonly store: number; readonly index: number }
  | { readonly kind: 'chunk'; readonly store: number; readonly blob: string; readonly index: number };

/** Returns undefined if the key is not valid in this format. */
export function parseKey(key: Buffer): ParsedKey | undefined {
  const tag = key[0];
  if (key.length === 1)
    return tag === Tag.Fence ? { kind: 'fence' } : tag === Tag.Volume ? { kind: 'volume' } : undefined;
  if (key.length < 5) return undefined;
  const store = key.readUInt32BE(1);
  if (key.length === 5)
    return tag === Tag.Name ? { kind: 'name', store } : tag === Tag.First ? { kind: 'first', store } : undefined;
  if (tag === Tag.Value) return { kind: 'value', store, name: key.toString('latin1', 5) };
  if (tag === Tag.Block && key.length === 13) return { kind: 'block', store, index: readIndex(key, 5) };
  if (tag === Tag.Chunk && key.length > 10)
    return {
      kind: 'chunk',
      store,
      blob: key.toString('latin1', 5, key.length - 5),
      index: key.readUInt32BE(key.length - 4),
    };
  return undefined;
}

/** The size of the checksum that precedes a record's content. */
export const SEAL_BYTES = 4;

/** Builds a record by prefixing the content with its checksum. */
export function seal(key: Buffer, content: Uint8Array): Buffer {
  const record = Buffer.allocUnsafeSlow(SEAL_BYTES + content.length);
  record.set(content, SEAL_BYTES);
  return sealed(key, record);
}

/** Like `seal`, but writes the record into `slab`. Allocating a buffer costs more than sealing a small record. */
export function sealInto(slab: Buffer, offset: number, key: Buffer, content: Uint8Array): Buffer {
  slab.set(content, offset + SEAL_BYTES);
  return sealed(key, slab.subarray(offset, offset + SEAL_BYTES + content.length));
}

function sealed(key: Buffer, record: Buffer): Buffer {
  record.writeUInt32LE(crc32(record.subarray(SEAL_BYTES), crc32(key)), 0);
  return record;
}

/** Returns the content of a record, or undefined if its checksum does not match. */
export function unseal(key: Buffer, record: Buffer): Buffer | undefined {
  if (record.length < SEAL_BYTES) return undefined;
  const content = record.subarray(SEAL_BYTES);
  return crc32(content, crc32(key)) === record.readUInt32LE(0) ? content : undefined;
}

/** @param journal Null if LMDB holds all data. */
export function volumeRecord(owner: string, journal: JournalMark | null): Buffer {
  return seal(VOLUME_KEY, Buffer.from(JSON.stringify({ format: FORMAT, owner, journal })));
}

/** Unlike other records, the fence has its checksum last, because the epoch must come first. */
export function fenceRecord(epoch: number): Buffer {
  const record = Buffer.allocUnsafeSlow(12);
  record.writeDoubleLE(epoch, 0);
  record.writeUInt32LE(crc32(record.subarray(0, 8)), 8);
  return record;
}

export function readFence(record: Buffer): number | undefined {
  if (record.length !== 12 || record.readUInt32LE(8) !== crc32(record.subarray(0, 8))) return undefined;
  return record.readDoubleLE(0);
}

export function firstRecord(key: Buffer, index: number): Buffer {
  const content = Buffer.alloc(8);
  writeIndex(content, index, 0);
  return seal(key, content);
}

export function readFirst(content: Buffer): number {
  return readIndex(content, 0);
}

/** Encodes entries as one record: the count, the lengths, then the bytes. */
export function blockRecord(key: Buffer, entries: readonly Uint8Array[]): Buffer {
  const head = SEAL_BYTES + 4 + 4 * entries.length;
  let length = head;
  for (const entry of entries) length += entry.length;
  const record = Buffer.allocUnsafeSlow(length);
  record.writeUInt32LE(entries.length, SEAL_BYTES);
  let at = head;
  let lengthAt = SEAL_BYTES + 4;
  for (const entry of entries) {
    record.writeUInt32LE(entry.length, lengthAt);
    record.set(entry, at);
    lengthAt += 4;
    at += entry.length;
  }
  return sealed(key, record);
}

export function blockCount(content: Buffer): number {
  return content.readUInt32LE(0);
}

/** Returns the entries from `from` (inclusive) to `to` (exclusive), counted from the start of the block. */
export function blockEntries(content: Buffer, from: number, to: number): Uint8Array[] {
  let at = 4 + 4 * blockCount(content);
  for (let index = 0; index < from; index++) at += content.readUInt32LE(4 + 4 * index);
  const entries: Uint8Array[] = [];
  for (let index = from; index < to; index++) {
    const end = at + content.readUInt32LE(4 + 4 * index);
    entries.push(content.subarray(at, end));
    at = end;
  }
  return entries;
}
