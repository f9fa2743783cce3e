/**
 * Values as one block, each with a number, behind two numbers that stand for all of them. What a handle sends
 * together is a block of commands, and one entry of the log: encoded once, where it is proposed, and decoded where it is
 * applied; rings, cores, logs and disks carry it as it is. Results come back likewise.
 *
 * A block stands by itself: whoever comes to it first in a log reads the same of it as those who have read all before.
 *
 *   first (float64) | second (float64) | and for each value: number (uint32) | length (uint32) | the value, by the codec
 *
 * Numbers are little-endian. Where all values are short strings in ASCII, and their numbers count up, the block is a text in JSON:
 *
 *   [first, second, the number of the first value, …strings]
 *
 * Out of bytes, each string is made by a call of the host, which takes as long as all else that a member does with it; the engine's
 * parser makes them all in one. And a log of texts is in the heap, for which V8 makes more room the faster it grows, while it answers
 * every 8 MB of ArrayBuffers with a full collection. Records are no faster in JSON than by the codec.
 */
import * as util from 'node:util';
import { Decoder, Encoder, valueInspector } from '@troupe/codec';

const HEAD_BYTES = 16;
const VALUE_HEAD_BYTES = 8;
const FIRST_BYTES = 1 << 14;
/** A block up to this size is read from a copy: to make the views of another buffer takes longer. */
const COPIED_BYTES = 1 << 10;
/** A larger buffer is not kept for the next block. */
const KEPT_BYTES = 1 << 20;
const TEXT_HEAD_LENGTH = 3;
/** Longer strings are faster as bytes, since JSON looks at each character. @units UTF-16 code units */
const TEXT_LENGTH_MAX = 128;
/** What a value that may go into a text takes at most, there or as bytes: a code unit that is escaped has six. @units bytes */
const TEXT_VALUE_BYTES_MAX = 16 + 6 * TEXT_LENGTH_MAX;

export type Block = ArrayBuffer | string;

export const isBlock = (value: unknown): value is Block => typeof value === 'string' || value instanceof ArrayBuffer;

/** @units bytes */
export const sizeOfBlock = (block: Block): number => (typeof block === 'string' ? block.length : block.byteLength);

const isForText = (value: unknown): value is string => typeof value === 'string' && value.length <= TEXT_LENGTH_MAX;

export class BlockWriter {
  private readonly encoder: Encoder;
  private readonly bytesMax: number;
  private bytes!: Buffer;
  private view!: DataView;
  private end = HEAD_BYTES;
  /** As long as all may be a text, nothing is written. These fit, whichever way they go. */
  private gathered: string[] = [];
  private firstNumber = 0;

  /** `root` is what a refused value is called. */
  constructor(root: string, bytesMax: number) {
    this.encoder = new Encoder({ inspector: valueInspector(util), root });
    this.bytesMax = bytesMax;
    this.use(Buffer.allocUnsafe(FIRST_BYTES));
  }

  begin(first: number, second: number): void {
    this.encoder.reset();
    this.view.setFloat64(0, first, true);
    this.view.setFloat64(8, second, true);
    this.clear();
  }

  get isEmpty(): boolean {
    return this.size === HEAD_BYTES;
  }

  /** At most. @units bytes */
  get size(): number {
    return this.end + this.gathered.length * TEXT_VALUE_BYTES_MAX;
  }

  /** False where it would make the block larger than it may be. @throws TROUPE_VALUE_REFUSED */
  add(number: number, value: unknown): boolean {
    const { gathered } = this;
    if (gathered.length === 0) this.firstNumber = number;
    const isNext = this.end === HEAD_BYTES && number === this.firstNumber + gathered.length;
    if (isNext && isForText(value) && this.size + TEXT_VALUE_BYTES_MAX <= this.bytesMax) {
      gathered[gathered.length] = value;
      return true;
    }
    this.writeGathered();
    return this.write(number, value);
  }

  /** In memory of its own. */
  taken(): Block {
    const block = this.asText() ?? this.asBytes();
    this.clear();
    if (this.bytes.length > KEPT_BYTES) this.use(Buffer.allocUnsafe(FIRST_BYTES));
    return block;
  }

  private asText(): string | undefined {
    const { view, gathered } = this;
    if (gathered.length === 0) return undefined;
    const head: unknown[] = [view.getFloat64(0, true), view.getFloat64(8, true), this.firstNumber];
    const text = JSON.stringify(head.concat(gathered));
    // ASCII is the same bytes in the heap, in a ring and on a disk; other text would be recoded at each of them.
    return Buffer.byteLength(text) === text.length ? text : undefined;
  }

  private asBytes(): ArrayBuffer {
    this.writeGathered();
    const { buffer, byteOffset } = this.bytes;
    return (buffer as ArrayBuffer).slice(byteOffset, byteOffset + this.end);
  }

  private writeGathered(): void {
    const { gathered, firstNumber } = this;
    if (gathered.length === 0) return;
    this.gathered = [];
    for (let at = 0; at < gathered.length; at++) this.write(firstNumber + at, gathered[at]);
  }

  private write(number: number, value: unknown): boolean {
    const start = this.end + VALUE_HEAD_BYTES;
    for (;;) {
      const { bytes, view } = this;
      const limit = Math.min(bytes.length, this.bytesMax);
      const end = start < limit ? this.encoder.encodeInto(value, bytes, start, limit) : -1;
      if (end !== -1) {
        view.setUint32(this.end, number, true);
        view.setUint32(this.end + 4, end - start, true);
        this.end = end;
        return true;
      }
      if (bytes.length >= this.bytesMax) return false;
      const larger = Buffer.allocUnsafe(bytes.length * 4);
      larger.set(bytes.subarray(0, this.end));
      this.use(larger);
    }
  }

  private clear(): void {
    this.end = HEAD_BYTES;
    if (this.gathered.length > 0) this.gathered = [];
  }

  private use(bytes: Buffer): void {
    this.bytes = bytes;
    this.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }
}

/** Takes each value of a block, in order. */
export type TakeValue = (number: number, value: unknown) => void;
type Begin = (first: number, second: number) => TakeValue;

export class BlockReader {
  private readonly decoder = new Decoder();
  private readonly copy = new Uint8Array(COPIED_BYTES);
  private readonly copyView = new DataView(this.copy.buffer);

  /** Calls back with the two numbers, and what that gives with each value. False where it can be read no further. */
  each(block: Block, begin: Begin): boolean {
    return typeof block === 'string' ? eachOfText(block, begin) : this.eachOfBytes(block, begin);
  }

  private eachOfBytes(block: ArrayBuffer, begin: Begin): boolean {
    const { decoder } = this;
    const own = new Uint8Array(block);
    const { length } = own;
    if (length < HEAD_BYTES) return false;
    const isCopied = length <= COPIED_BYTES;
    if (isCopied) this.copy.set(own);
    const bytes = isCopied ? this.copy : own;
    const view = isCopied ? this.copyView : new DataView(block);
    const take = begin(view.getFloat64(0, true), view.getFloat64(8, true));
    decoder.reset();
    for (let at = HEAD_BYTES; at < length; ) {
      const start = at + VALUE_HEAD_BYTES;
      if (start > length) return false;
      const number = view.getUint32(at, true);
      const end = start + view.getUint32(at + 4, true);
      if (end > length) return false;
      let value: unknown;
      try {
        value = decoder.decode(bytes, start, end);
      } catch {
        return false;
      }
      take(number, value);
      at = end;
    }
    return true;
  }
}

function eachOfText(block: string, begin: Begin): boolean {
  let list: unknown;
  try {
    list = JSON.parse(block);
  } catch {
    return false;
  }
  if (!Array.isArray(list)) return false;
  const [first, second, firstNumber] = list as unknown[];
  if (typeof first !== 'number' || typeof second !== 'number' || typeof firstNumber !== 'number') return false;
  const take = begin(first, second);
  for (let at = TEXT_HEAD_LENGTH; at < list.length; at++) {
    const value: unknown = list[at];
    if (typeof value !== 'string') return false;
    take(firstNumber + at - TEXT_HEAD_LENGTH, value);
  }
  return true;
}
