/**
 * Tracks which of a member's state is durable. Writes complete in order, so each is identified by its position in the
 * queue. This module emits no effects.
 *
 * Identifying a write by index and term would have an ABA problem. 1. Entry 5 of term 2 is being written. 2. A leader
 * of term 3 replaces it. 3. A leader of term 4 restores it. 4. The first write completes and seems to make it durable,
 * but the second write is still to come and removes it.
 */
import { assert, type Ticks } from '@troupe/protocol';
import type { LogIndex } from '../log/entry.ts';

export type WriteKind = 'identity' | 'hard-state' | 'append' | 'log-snapshot-part' | 'log-snapshot';

export interface Write {
  readonly kind: WriteKind;
  /**
   * For an append, the last index written that is still in the log. For a log snapshot or a part, its last index.
   * Otherwise 0.
   */
  index: LogIndex;
  /** An earlier write that this one depends on has failed, so its completion proves nothing. */
  isVoid: boolean;
  readonly begunAt: Ticks;
  /** For an append, the size of its entries. Otherwise 0. @units bytes */
  readonly bytes: number;
}

/** @internal */
export interface Disk {
  /** The writes in progress, oldest first. */
  readonly writes: Write[];
  /** Their total size. These entries stay in memory even if a quorum already has them. @units bytes */
  appendingBytes: number;
  /** The in-memory log is durable up to this index. */
  durableIndex: LogIndex;
  /** The last index of the latest durable log snapshot. */
  snapshotIndex: LogIndex;
  /** The store's identity record is durable. Until then the member does not take part. */
  isIdentified: boolean;
  /** The in-memory term and vote are durable. */
  isHardStateDurable: boolean;
  /** Why a write failed. It is cleared when everything has been written again. */
  failure: string | null;
}

export function createDisk(durableIndex: LogIndex, snapshotIndex: LogIndex, isIdentified: boolean): Disk {
  return {
    writes: [],
    appendingBytes: 0,
    durableIndex,
    snapshotIndex,
    isIdentified,
    isHardStateDurable: true,
    failure: null,
  };
}

export function writeBegun(disk: Disk, kind: Exclude<WriteKind, 'append'>, index: LogIndex, begunAt: Ticks): void {
  if (kind === 'hard-state') disk.isHardStateDurable = false;
  disk.writes.push({ kind, index, isVoid: false, begunAt, bytes: 0 });
}

/** Records an append of `first` to `last`. It is void if an earlier append failed and has not been repeated. */
export function appendBegun(disk: Disk, first: LogIndex, last: LogIndex, begunAt: Ticks, bytes: number): void {
  disk.writes.push({ kind: 'append', index: last, isVoid: first - 1 > soundEnd(disk), begunAt, bytes });
  disk.appendingBytes += bytes;
}

/** Returns how long the oldest write has been in progress. */
export function waitOf({ writes }: Disk, now: Ticks): Ticks {
  const [oldest] = writes;
  return (oldest === undefined ? 0 : now - oldest.begunAt) as Ticks;
}

/** Returns the index up to which the log will be durable if all writes in progress succeed. */
function soundEnd({ durableIndex, writes }: Disk): LogIndex {
  let end = durableIndex;
  // An append reaches further than all earlier writes, but a log snapshot may end before the preceding append.
  for (let at = writes.length - 1; at >= 0; at--) {
    const { kind, index, isVoid } = writes[at] as Write;
    if (isVoid || kind === 'log-snapshot-part') continue;
    if (index > end) end = index;
    if (kind === 'append') break;
  }
  return end;
}

/** Records that the oldest write is durable. */
export function writeEnded(disk: Disk, kind: WriteKind): Write {
  const write = takeOldest(disk, kind);
  switch (kind) {
    case 'identity':
      disk.isIdentified = true;
      break;
    case 'hard-state':
      // Each record is complete, and only the latest matches memory.
      disk.isHardStateDurable = !disk.writes.some((later) => later.kind === 'hard-state');
      break;
    case 'log-snapshot':
      disk.snapshotIndex = max(disk.snapshotIndex, write.index);
      // A log snapshot covers all entries up to its index, even if their own writes failed.
      disk.durableIndex = max(disk.durableIndex, write.index);
      break;
    case 'log-snapshot-part':
      break;
    case 'append':
      if (!write.isVoid) disk.durableIndex = max(disk.durableIndex, write.index);
      break;
  }
  return write;
}

/** Records that the oldest write has failed. Later appends depend on it and become void. */
export function writeFailed(disk: Disk, kind: WriteKind, reason: string): void {
  takeOldest(disk, kind);
  disk.failure = reason;
  for (const later of disk.writes) if (later.kind === 'append') later.isVoid = true;
}

/** Records that entries from `from` on were dropped from the in-memory log. */
export function logTruncated(disk: Disk, from: LogIndex): void {
  const last = (from - 1) as LogIndex;
  if (disk.durableIndex > last) disk.durableIndex = last;
  for (const write of disk.writes) if (write.kind === 'append' && write.index > last) write.index = last;
}

function takeOldest(disk: Disk, kind: WriteKind): Write {
  const write = disk.writes.shift();
  const isNext = write?.kind === kind;
  assert(isNext, 'writes to end in the order in which they were begun', { expected: write?.kind, kind });
  disk.appendingBytes -= (write as Write).bytes;
  return write as Write;
}

function max(a: LogIndex, b: LogIndex): LogIndex {
  return a > b ? a : b;
}
