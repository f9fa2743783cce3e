/**
 * Decides whether a receiver accepts a message from another entity's outbox, so that each is accepted once and in order.
 *
 * The receiver keeps a mark for each sender: the sequence of the last message that it accepted. So that marks do not
 * accumulate, it drops one when the sender's stored outbox has no message for it. A former owner of the sender could still
 * resend such a message, so the receiver keeps the highest dropped mark of each shard, its floor. A message at or below the
 * floor is stale. If it is in fact new, its sender gives it a new sequence, which requires a fenced save.
 *
 * Sequences are comparable only within one store. A sender in another store is therefore named `type@store/key`.
 */

import { hashKey } from '@troupe/hash-ring';
import { threshold } from '@troupe/protocol/internal';
import { compareSequences as compare, type Extras, escapeId, type Sequence } from '../data/record.ts';
import { NAMESPACES, namespaceOf } from '../namespaces.ts';
import { shardOfId } from '../routing/placement.ts';
import type { Delivery, Receipt } from '../routing/protocol.ts';
import { SHARDS } from '../store/entity-store.ts';

/** Marks are dropped when there are this many more than after the last attempt. The newest ones stay, a third as many. */
const PRUNING_STEP = threshold('entity.marks.pruningStep', 96, [1, 1, 3]);
const marksKept = (): number => Math.floor(PRUNING_STEP.value / 3);
/** Beyond this size, new senders have to retry. */
const BYTES_MAX = 2 ** 20;

/** The floors of senders without a store id have the numbers below this one. */
const FLOORS_PER_STORE = SHARDS * NAMESPACES.length;
/** Beyond this number, the least recently raised floors of other stores are dropped. A store in memory is new at each start. */
const FLOORS_MAX = 4 * FLOORS_PER_STORE;
const STORE_ID = /^([^/@]*)@([^/]*)/;

/** Returns the name under which the mark of a message's sender is kept. */
export const senderOf = ({ from, store }: Delivery): string => (store ? from.replace('/', `@${store}/`) : from);
const idOf = (sender: string): string => sender.replace(STORE_ID, '$1');

function floorOf(sender: string): number {
  const store = STORE_ID.exec(sender)?.[2];
  const first = store === undefined ? 0 : FLOORS_PER_STORE * (1 + (hashKey(store) >>> 0));
  return first + shardOfId(idOf(sender)) + SHARDS * NAMESPACES.indexOf(namespaceOf(sender));
}

const sizeOf = (from: string): number => 16 + 3 * from.length;

/** MessagePack's type codes. */
const Code = { Array3: 0x93, Float64: 0xcb, Uint16: 0xcd, Uint32: 0xce, String16: 0xda, Array32: 0xdd } as const;

interface Mark {
  sequence: Sequence;
  /** Orders the marks by their last use. */
  use: number;
  /** The offset of the sequence in `packed`. */
  at: number;
}

/** The last message that one entity has accepted from each sender. */
export class Marks {
  /** By sender. */
  private readonly marks = new Map<string, Mark>();
  /** The stored form of the marks. Every save needs it, so a known sender's numbers are updated in place. */
  private packed: Buffer | undefined = undefined;
  private floorRows: Extras['floors'] = undefined;
  private uses = 0;
  private readonly floors = new Map<number, Sequence>();
  private bytes = 0;
  private pruneAt = marksKept() + PRUNING_STEP.value;
  private isPruning = false;

  constructor({ marks = [], floors = [] }: Extras) {
    for (const [from, epoch, serial] of marks) this.set(from, [epoch, serial]);
    for (const [shard, epoch, serial] of floors) this.floors.set(shard, [epoch, serial]);
  }

  get size(): number {
    return this.marks.size;
  }

  get shouldPrune(): boolean {
    return !this.isPruning && (this.marks.size >= this.pruneAt || this.bytes >= BYTES_MAX);
  }

  /** Returns undefined if the message is the next one from its sender. */
  check(from: string, { sequence, previous, unnamedUpTo }: Delivery): Receipt | undefined {
    const mark = this.marks.get(from)?.sequence;
    const accepted = mark ?? (unnamedUpTo && this.unnamedMark(from, unnamedUpTo));
    if (accepted !== undefined && compare(sequence, accepted) <= 0) return 'accepted';
    if (previous !== undefined && (mark === undefined || compare(previous, mark) > 0)) return 'retry';
    if (mark !== undefined) return undefined;
    const floor = this.floors.get(floorOf(from));
    if (floor !== undefined && compare(sequence, floor) <= 0) return 'stale';
    return this.bytes >= BYTES_MAX ? 'retry' : undefined;
  }

  set(from: string, sequence: Sequence): void {
    const { packed } = this;
    const mark = this.marks.get(from);
    if (mark !== undefined && packed !== undefined && hasSameWidths(mark.sequence, sequence))
      writeNumber(packed, writeNumber(packed, mark.at, sequence[0]), sequence[1]);
    else this.packed = undefined;
    if (mark === undefined) {
      this.bytes += sizeOf(from);
      this.marks.set(from, { sequence, use: this.uses++, at: 0 });
    } else {
      mark.sequence = sequence;
      mark.use = this.uses++;
    }
  }

  /** @param findDone Resolves with those of the senders whose stored outbox has no message for this entity. */
  async prune(
    findDone: (senders: readonly string[]) => Promise<readonly string[]>,
    kept: number = marksKept(),
  ): Promise<void> {
    const oldest = [...this.marks].sort((a, b) => a[1].use - b[1].use).slice(0, Math.max(0, this.marks.size - kept));
    const candidates = new Map(oldest.map(([from, { sequence }]) => [from, sequence]));
    this.isPruning = true;
    const done = new Set(await findDone([...candidates.keys()].map(idOf)));
    for (const [from, mark] of candidates) {
      if (!done.has(idOf(from)) || this.marks.get(from)?.sequence !== mark) continue;
      this.raiseFloor(floorOf(from), mark);
      this.marks.delete(from);
      this.bytes -= sizeOf(from);
      this.packed = this.floorRows = undefined;
    }
    this.isPruning = false;
    this.pruneAt = this.marks.size + PRUNING_STEP.value;
  }

  /** Returns the stored form of the marks, a MessagePack array. The next `set` may change the bytes. */
  get encoded(): Uint8Array {
    return (this.packed ??= this.pack());
  }

  writeFloorsTo(extras: Extras): void {
    if (this.floors.size === 0) return;
    extras.floors = this.floorRows ??= [...this.floors].map(([shard, floor]) => [shard, ...floor] as const);
  }

  /** Returns a sender's mark from before its store had an id. A mark above all of its messages is another store's. */
  private unnamedMark(from: string, last: Sequence): Sequence | undefined {
    const mark = this.marks.get(idOf(from))?.sequence;
    return mark !== undefined && compare(mark, last) <= 0 ? mark : undefined;
  }

  private raiseFloor(number: number, mark: Sequence): void {
    const { floors } = this;
    if (compare(mark, floors.get(number) ?? [0, 0]) <= 0) return;
    floors.delete(number);
    floors.set(number, mark);
    if (floors.size > FLOORS_MAX) floors.delete(floors.keys().find((each) => each >= FLOORS_PER_STORE) as number);
  }

  private pack(): Buffer {
    // An escaped name takes up to 6 bytes for each code unit, twice what `sizeOf` allows.
    const bytes = Buffer.allocUnsafe(5 + 2 * this.bytes);
    bytes[0] = Code.Array32;
    let at = bytes.writeUInt32BE(this.marks.size, 1);
    for (const [from, mark] of this.marks) {
      const length = bytes.write(escapeId(from), at + 4);
      bytes[at] = Code.Array3;
      bytes[at + 1] = Code.String16;
      mark.at = bytes.writeUInt16BE(length, at + 2) + length;
      at = writeNumber(bytes, writeNumber(bytes, mark.at, mark.sequence[0]), mark.sequence[1]);
    }
    // The copy does not keep Node.js's buffer pool alive.
    return Buffer.from(new Uint8Array(bytes.subarray(0, at)).buffer);
  }
}

/** Returns the bytes that `writeNumber` writes. */
const widthOf = (value: number): number => (value >>> 0 !== value ? 9 : value < 2 ** 7 ? 1 : value < 2 ** 16 ? 3 : 5);
const hasSameWidths = (a: Sequence, b: Sequence): boolean =>
  widthOf(a[0]) === widthOf(b[0]) && widthOf(a[1]) === widthOf(b[1]);

function writeNumber(bytes: Buffer, at: number, value: number): number {
  const width = widthOf(value);
  if (width === 1) return bytes.writeUInt8(value, at);
  bytes[at] = width === 3 ? Code.Uint16 : width === 5 ? Code.Uint32 : Code.Float64;
  return width === 9 ? bytes.writeDoubleBE(value, at + 1) : bytes.writeUIntBE(value, at + 1, width - 1);
}
