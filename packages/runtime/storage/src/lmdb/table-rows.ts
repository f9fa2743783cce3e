/**
 * The changes of a table that are in its journal but not in LMDB yet. Reads merge them with LMDB's rows.
 *
 * One commit is encoded as a sequence of rows: the length of the key (2 bytes), the length of the value (4 bytes, or
 * FFFFFFFF for a removal), the key as LMDB stores it, and the value. Numbers are little-endian.
 */

import type { TableChange } from '@troupe/actors/host';
import { checkTableKey } from '../batch.ts';
import { countBelow } from '../sorted-keys.ts';
import type { Operations } from './log-state.ts';
import { SEAL_BYTES, sealInto } from './record.ts';

/** The first byte of every user's key in LMDB. */
export const ROW_TAG = 2;
const HEAD_BYTES = 6;
const REMOVED = 0xffff_ffff;
/** Up to this many new keys are inserted into the sorted list one by one. */
const INSERTS_MAX = 32;

/** A row within an encoded commit. `end` is -1 for a removal. */
interface Row {
  readonly bytes: Buffer;
  readonly keyAt: number;
  readonly valueAt: number;
  readonly end: number;
  /** The sequence number of its commit. */
  readonly sequence: number;
}

/** Copies the changes into one buffer. @throws TROUPE_STORAGE_BATCH */
export function encodeRows(changes: readonly TableChange[]): Buffer {
  let size = 0;
  for (const [key, value] of changes) {
    checkTableKey(key);
    size += HEAD_BYTES + 1 + key.length + (value?.length ?? 0);
  }
  const bytes = Buffer.allocUnsafeSlow(size);
  let at = 0;
  for (const [key, value] of changes) {
    at = bytes.writeUInt32LE(value?.length ?? REMOVED, bytes.writeUInt16LE(1 + key.length, at));
    bytes[at++] = ROW_TAG;
    bytes.set(key, at);
    at += key.length;
    if (value === undefined) continue;
    bytes.set(value, at);
    at += value.length;
  }
  return bytes;
}

/** Keys are held as Latin-1 strings, which sort as their bytes do. */
export class TableRows {
  private rows = new Map<string, Row>();
  /** The keys in order, except for those in `added`. The first range read builds the list. */
  private sorted: string[] | undefined = undefined;
  private added: string[] = [];

  get size(): number {
    return this.rows.size;
  }

  /** Applies a result of `encodeRows`. */
  add(bytes: Buffer, sequence: number): void {
    const { rows } = this;
    for (let at = 0; at < bytes.length;) {
      const keyAt = at + HEAD_BYTES;
      const valueAt = keyAt + bytes.readUInt16LE(at);
      const length = bytes.readUInt32LE(at + 2);
      const name = bytes.toString('latin1', keyAt, valueAt);
      const { size } = rows;
      at = length === REMOVED ? valueAt : valueAt + length;
      rows.set(name, { bytes, keyAt, valueAt, end: length === REMOVED ? -1 : at, sequence });
      if (this.sorted !== undefined && rows.size > size) this.added.push(name);
    }
  }

  /** Returns a copy of a value, null if the key was removed, or undefined if LMDB decides. */
  get(key: Buffer): Buffer | null | undefined {
    const row = this.rows.size === 0 ? undefined : this.rows.get(key.toString('latin1'));
    return row && (row.end === -1 ? null : Buffer.from(row.bytes.subarray(row.valueAt, row.end)));
  }

  /** Writes all rows to an LMDB transaction, and returns their size. */
  writeTo(out: Operations): number {
    let size = 0;
    for (const { keyAt, valueAt, end } of this.rows.values()) size += SEAL_BYTES + Math.max(valueAt, end) - keyAt;
    const slab = Buffer.allocUnsafeSlow(size);
    let offset = 0;
    for (const { bytes, keyAt, valueAt, end } of this.rows.values()) {
      const key = bytes.subarray(keyAt, valueAt);
      if (end === -1) out.remove(key);
      else {
        out.put(key, sealInto(slab, offset, key, bytes.subarray(valueAt, end)));
        offset += SEAL_BYTES + end - valueAt;
      }
    }
    return size;
  }

  /** Forgets the rows of the commits up to `sequence`, which LMDB now has. */
  dropUpTo(sequence: number): void {
    const later = new Map<string, Row>();
    for (const [name, row] of this.rows) if (row.sequence > sequence) later.set(name, row);
    this.rows = later;
    this.sorted = undefined;
    this.added = [];
  }

  /**
   * Returns up to `limit` keys from `start` (inclusive) to `end` (exclusive), with these changes applied.
   *
   * @param stored Reads LMDB's keys within the bounds, in the same direction.
   */
  keys(
    start: Buffer,
    end: Buffer,
    limit: number,
    reverse: boolean,
    stored: (start: Buffer, end: Buffer, limit: number) => Buffer[],
  ): Buffer[] {
    const sorted = this.sortedKeys();
    const [low, high] = [countBelow(sorted, start.toString('latin1')), countBelow(sorted, end.toString('latin1'))];
    if (low >= high) return stored(start, end, limit);
    const step = reverse ? -1 : 1;
    const keys: Buffer[] = [];
    let next = reverse ? high - 1 : low;
    /** Takes the changed keys that come before `name`, or all that remain. */
    const takeChanged = (name?: string): void => {
      for (; next >= low && next < high && keys.length < limit; next += step) {
        const changed = sorted[next] as string;
        if (name !== undefined && (reverse ? changed < name : changed > name)) return;
        if ((this.rows.get(changed) as Row).end !== -1) keys.push(Buffer.from(changed, 'latin1'));
      }
    };
    // Removed keys can hide whole pages of LMDB's, so each page is twice as long as the one before.
    for (let from = start, to = end, count = limit; keys.length < limit; count *= 2) {
      const page = stored(from, to, count);
      for (const key of page) {
        const name = key.toString('latin1');
        takeChanged(name);
        if (keys.length >= limit) return keys;
        if (!this.rows.has(name)) keys.push(key);
      }
      if (page.length < count) break;
      if (reverse) to = page.at(-1) as Buffer;
      else from = Buffer.concat([page.at(-1) as Buffer, Buffer.alloc(1)]);
    }
    takeChanged();
    return keys;
  }

  private sortedKeys(): readonly string[] {
    const added = this.added.splice(0);
    if (this.sorted === undefined) this.sorted = [...this.rows.keys()].sort();
    else if (added.length > INSERTS_MAX) this.sorted = this.sorted.concat(added).sort();
    else for (const name of added) this.sorted.splice(countBelow(this.sorted, name), 0, name);
    return this.sorted;
  }
}
