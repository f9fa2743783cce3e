/**
 * A bounded copy of one replica's small values in shared memory. The member writes it, and any thread reads it.
 *
 * Records are appended to a log and never changed. One atomic store in a hash index then makes a record visible, so a
 * thread that is terminated in mid-write leaves the previous record. A full table is cleared under a sequence lock: the
 * generation is odd meanwhile, and a reader discards its result if the generation has changed. Readers never wait.
 */
import { Buffer } from 'node:buffer';
import { expiryOf, type Register } from '../../core/data/entry.ts';
import type { Value } from '../../core/data/operations.ts';

/** A replica's version of a key. */
export interface TableRecord {
  /** Both are -1 for an absent key. */
  stamp: number;
  writer: number;
  /** The member's clock when it published the record. */
  token: number;
  /** On the member's clock. */
  expiresAt: number;
  isDurable: boolean;
  value: Value | null;
}

/** The size limit of a key and its value together. */
const PAYLOAD_BYTES_MAX = 4_096;
const BYTES_PER_SLOT = 64;

// The header, in 32-bit words. The index follows it.
const GENERATION = 0;
const EPOCH = 1;
const DURABLE_END = 2;
const READS = 3;
const INDEX = 16;
/** The sign bit of the generation. */
const CLOSED = 1 << 31;

// A record has four 64-bit floats, four 32-bit words, the key in UTF-16, and the value.
const Float = { stamp: 0, writer: 1, token: 2, expiresAt: 3 } as const;
const Word = { hash: 8, keyLength: 9, format: 10, valueBytes: 11 } as const;
const RECORD_HEADER_BYTES = 48;
const Format = { tooLarge: 0, none: 1, ascii: 2, utf16: 3, binary: 4 } as const;

export class ReadTable {
  readonly buffer: SharedArrayBuffer;
  protected readonly bytes: Buffer;
  protected readonly units: Uint16Array;
  protected readonly words: Int32Array;
  protected readonly floats: Float64Array;
  protected readonly slots: number;

  constructor(buffer: SharedArrayBuffer) {
    this.buffer = buffer;
    this.bytes = Buffer.from(buffer);
    this.units = new Uint16Array(buffer);
    this.words = new Int32Array(buffer);
    this.floats = new Float64Array(buffer);
    this.slots = buffer.byteLength / BYTES_PER_SLOT;
  }

  get isClosed(): boolean {
    return Atomics.load(this.words, GENERATION) < 0;
  }

  /** Makes every later read miss, permanently. Any thread may call it. */
  close(): void {
    Atomics.or(this.words, GENERATION, CLOSED);
  }

  /**
   * Copies the record of a key to `into`.
   *
   * @param needsValue If false, any value is reported as an empty string.
   * @returns false if the table cannot answer for this key at this epoch
   */
  read(key: string, hash: number, epoch: number, needsValue: boolean, into: TableRecord): boolean {
    const { words, floats } = this;
    const generation = Atomics.load(words, GENERATION);
    if ((generation & (CLOSED | 1)) !== 0 || words[EPOCH] !== epoch) return false;
    const at = this.find(key, hash);
    const format = at > 0 ? (words[(at >> 2) + Word.format] as number) : Format.tooLarge;
    if (format === Format.tooLarge) return false;
    into.stamp = floats[(at >> 3) + Float.stamp] as number;
    into.writer = floats[(at >> 3) + Float.writer] as number;
    into.token = floats[(at >> 3) + Float.token] as number;
    into.expiresAt = floats[(at >> 3) + Float.expiresAt] as number;
    into.isDurable = at < Atomics.load(words, DURABLE_END);
    if (format === Format.none) into.value = null;
    else into.value = needsValue ? this.#valueOf(at, key, format) : '';
    // Unlike an atomic load, a read-modify-write cannot overtake the plain loads above on a weakly ordered CPU.
    return Atomics.or(words, GENERATION, 0) === generation;
  }

  /** Adds a read to the member's counters. */
  countRead(): void {
    Atomics.add(this.words, READS, 1);
  }

  /** Returns the byte offset of a key's record, or 0 if there is none. */
  protected find(key: string, hash: number): number {
    for (let probe = 0; probe < this.slots; probe++) {
      const at = Atomics.load(this.words, this.slotOf(hash + probe));
      if (at === 0 || this.#hasKey(at, key, hash)) return at;
    }
    return 0;
  }

  protected slotOf(hash: number): number {
    return INDEX + (hash & (this.slots - 1));
  }

  #hasKey(at: number, key: string, hash: number): boolean {
    const { words, units } = this;
    if (words[(at >> 2) + Word.hash] !== (hash | 0) || words[(at >> 2) + Word.keyLength] !== key.length) return false;
    const first = (at + RECORD_HEADER_BYTES) >> 1;
    for (let i = 0; i < key.length; i++) if (units[first + i] !== key.charCodeAt(i)) return false;
    return true;
  }

  /** The record can be garbage if the table was cleared meanwhile, so its length is clamped. */
  #valueOf(at: number, key: string, format: number): Value {
    const start = at + RECORD_HEADER_BYTES + 2 * key.length;
    const end = start + Math.min((this.words[(at >> 2) + Word.valueBytes] as number) >>> 0, PAYLOAD_BYTES_MAX);
    if (format === Format.binary) return new Uint8Array(this.bytes.subarray(start, end));
    return this.bytes.toString(format === Format.ascii ? 'latin1' : 'utf16le', start, end);
  }
}

/** The member's side of a table. */
export class TableWriter extends ReadTable {
  readonly #logStart = 4 * (INDEX + this.slots);
  readonly #payloadMax = Math.min(PAYLOAD_BYTES_MAX, this.bytes.length / 8);
  #end = this.#logStart;
  #flushedEnd = 0;
  #keys = 0;

  /** @param bytes a power of two, and at least 512 */
  constructor(bytes: number) {
    super(new SharedArrayBuffer(bytes));
  }

  /** The only epoch at which the table answers. */
  get epoch(): number {
    return this.words[EPOCH] as number;
  }

  /** Whether the next `set` clears the table. */
  get isFull(): boolean {
    return 2 * this.#keys >= this.slots || this.#end + RECORD_HEADER_BYTES + this.#payloadMax > this.bytes.length;
  }

  clear(epoch: number): void {
    const { words } = this;
    Atomics.add(words, GENERATION, 1);
    Atomics.store(words, DURABLE_END, 0);
    words.fill(0, INDEX, INDEX + this.slots);
    words[EPOCH] = epoch;
    Atomics.add(words, GENERATION, 1);
    this.#end = this.#logStart;
    this.#flushedEnd = 0;
    this.#keys = 0;
  }

  has(key: string, hash: number): boolean {
    return this.find(key, hash) !== 0;
  }

  /** Publishes the entry of a key, or its absence. A value that is too large hides the key's earlier record. */
  set(key: string, hash: number, entry: Register | null, token: number): void {
    if (2 * key.length > this.#payloadMax) return;
    if (this.isFull) this.clear(this.epoch);
    const { words, floats, units } = this;
    const at = this.#end;
    floats[(at >> 3) + Float.stamp] = entry === null ? -1 : entry[0];
    floats[(at >> 3) + Float.writer] = entry === null ? -1 : entry[1];
    floats[(at >> 3) + Float.token] = token;
    floats[(at >> 3) + Float.expiresAt] = (entry && expiryOf(entry)) ?? Infinity;
    words[(at >> 2) + Word.hash] = hash;
    words[(at >> 2) + Word.keyLength] = key.length;
    const first = (at + RECORD_HEADER_BYTES) >> 1;
    for (let i = 0; i < key.length; i++) units[first + i] = key.charCodeAt(i);
    this.#end = 2 * (first + key.length);
    const start = this.#end;
    words[(at >> 2) + Word.format] = this.#append(entry === null ? null : entry[2], this.#payloadMax - 2 * key.length);
    words[(at >> 2) + Word.valueBytes] = this.#end - start;
    this.#end = (this.#end + 7) & ~7;
    this.#link(hash, this.find(key, hash), at);
  }

  /** Notes that every record so far is on disk, or is part of the disk write in flight. */
  markFlushed(): void {
    this.#flushedEnd = this.#end;
  }

  /** Notes that the flushed records are on disk. */
  markDurable(): void {
    if (this.words[DURABLE_END] !== this.#flushedEnd) Atomics.store(this.words, DURABLE_END, this.#flushedEnd);
  }

  /** Returns the number of reads since the last call. */
  takeReads(): number {
    return Atomics.exchange(this.words, READS, 0) >>> 0;
  }

  /** Appends a value to the log if it fits, and returns its format. */
  #append(value: Value | null, bytesMax: number): number {
    if (value === null) return Format.none;
    if (value.length > bytesMax) return Format.tooLarge;
    if (typeof value !== 'string') {
      this.bytes.set(value, this.#end);
      this.#end += value.length;
      return Format.binary;
    }
    const isAscii = Buffer.byteLength(value) === value.length;
    if (!isAscii && 2 * value.length > bytesMax) return Format.tooLarge;
    this.#end += this.bytes.write(value, this.#end, isAscii ? 'latin1' : 'utf16le');
    return isAscii ? Format.ascii : Format.utf16;
  }

  /** Points the slot of the previous record, or else a free slot, at a new record. */
  #link(hash: number, previous: number, at: number): void {
    let probe = 0;
    while (this.words[this.slotOf(hash + probe)] !== previous) probe++;
    if (previous === 0) this.#keys++;
    Atomics.store(this.words, this.slotOf(hash + probe), at);
  }
}
