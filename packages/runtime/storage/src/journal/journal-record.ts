/**
 * A journal record holds the batches of one append. Records are aligned to eight bytes.
 *
 * | offset | bytes | field |
 * | --- | --- | --- |
 * | 0 | 4 | CRC-32 of the rest of the record |
 * | 4 | 4 | length of the batches |
 * | 8 | 8 | journal id (`life`): random, so that unrelated data is never mistaken for a record |
 * | 16 | 8 | sequence number of the first batch, as a double |
 * | 24 | 4 | number of batches |
 * | 28 | 4 | zero |
 * | 32 | | the batches |
 */

import { crc32 } from 'node:zlib';
import { BatchReader, batchBytes, type JournalBatch, writeBatch } from './batch-codec.ts';

const At = { Checksum: 0, Length: 4, Life: 8, First: 16, Count: 24, Rest: 28, Batches: 32 } as const;
export const LIFE_BYTES = 8;
export const RECORD_ALIGNMENT = 8;

export interface JournalRecord {
  /** The sequence numbers of the first and last batch. */
  readonly first: number;
  readonly last: number;
  readonly batches: () => JournalBatch[];
}

export function recordBytes(batches: readonly JournalBatch[]): number {
  let bytes = At.Batches;
  for (const batch of batches) bytes += batchBytes(batch);
  return aligned(bytes);
}

/** Encodes a record and returns its size, including padding. */
export function writeRecord(out: Buffer, life: Buffer, first: number, batches: readonly JournalBatch[]): number {
  out.set(life, At.Life);
  out.writeDoubleLE(first, At.First);
  out.writeUInt32LE(batches.length, At.Count);
  out.writeUInt32LE(0, At.Rest);
  let end: number = At.Batches;
  for (const batch of batches) end = writeBatch(out, end, batch);
  out.writeUInt32LE(end - At.Batches, At.Length);
  out.writeUInt32LE(crc32(out.subarray(At.Length, end)), At.Checksum);
  const next = aligned(end);
  out.fill(0, end, next);
  return next;
}

/**
 * Yields every intact record with the given journal id. It scans past invalid bytes, because an intact record after a
 * broken one distinguishes corruption from a torn final append. Files are reused, so old records may follow new ones.
 */
export function* intactRecords(bytes: Buffer, start: number, life: Buffer): Generator<JournalRecord> {
  for (let at = start; at + At.Batches <= bytes.length;) {
    const end = intactEnd(bytes, at, life);
    if (end === undefined) {
      at += RECORD_ALIGNMENT;
      continue;
    }
    const first = bytes.readDoubleLE(at + At.First);
    const count = bytes.readUInt32LE(at + At.Count);
    const content = bytes.subarray(at + At.Batches, end);
    yield { first, last: first + count - 1, batches: () => batchesIn(content, count) };
    at = aligned(end);
  }
}

function intactEnd(bytes: Buffer, at: number, life: Buffer): number | undefined {
  const lifeAt = at + At.Life;
  if (bytes[lifeAt] !== life[0] || life.compare(bytes, lifeAt, lifeAt + LIFE_BYTES) !== 0) return undefined;
  const end = at + At.Batches + bytes.readUInt32LE(at + At.Length);
  if (end > bytes.length) return undefined;
  return crc32(bytes.subarray(at + At.Length, end)) === bytes.readUInt32LE(at + At.Checksum) ? end : undefined;
}

/** Decodes from a copy, so that retained batches do not keep the whole file in memory. */
function batchesIn(content: Buffer, count: number): JournalBatch[] {
  const reader = new BatchReader(Buffer.from(content));
  return Array.from({ length: count }, () => reader.next());
}

function aligned(bytes: number): number {
  return Math.ceil(bytes / RECORD_ALIGNMENT) * RECORD_ALIGNMENT;
}
