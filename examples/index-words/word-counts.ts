/**
 * A hash table that counts words by their UTF-8 bytes. Unlike a `Map`, it needs no string for each occurrence, and its
 * contents are two arrays that are cheap to send to another thread.
 */

/** The contents of a table. */
export interface PackedCounts {
  /** Four numbers for each word: its hash, its start and end in `text`, and its count. */
  readonly entries: Int32Array;
  readonly text: Uint8Array;
}

const START = 1;
const END = 2;
const COUNT = 3;
const FIELDS = 4;

/** Extends the hash of a word by one byte. The hash of no bytes is 0. */
export const hashByte = (hash: number, byte: number): number => Math.imul(hash ^ byte, 0x9e3779b1);

export class WordCounts {
  /** Positions in `#entries`, with linear probing. The first entry is unused, so 0 marks a free slot. */
  #slots = new Int32Array(2 ** 10);
  #entries = new Int32Array(2 ** 10);
  #entriesEnd = FIELDS;
  #text = Buffer.alloc(2 ** 10);
  #textEnd = 0;

  /** Adds `count` to the word in `bytes` from `start` up to `end`. */
  add(bytes: Uint8Array, start: number, end: number, hash: number, count: number): void {
    const slots = this.#slots;
    const entries = this.#entries;
    const text = this.#text;
    const mask = slots.length - 1;
    for (let slot = hash >>> Math.clz32(mask); slots[slot] !== 0; slot = (slot + 1) & mask) {
      const entry = slots[slot]!;
      const offset = entries[entry + START]! - start;
      if (entries[entry] !== hash || entries[entry + END] !== end + offset) continue;
      let at = start;
      while (at < end && bytes[at] === text[at + offset]) at++;
      if (at < end) continue;
      entries[entry + COUNT]! += count;
      return;
    }
    this.#insert(bytes, start, end, hash, count);
  }

  merge({ entries, text }: PackedCounts): void {
    for (let at = 0; at < entries.length; at += FIELDS)
      this.add(text, entries[at + START]!, entries[at + END]!, entries[at]!, entries[at + COUNT]!);
  }

  clear(): void {
    this.#slots.fill(0);
    this.#entriesEnd = FIELDS;
    this.#textEnd = 0;
  }

  /** The result is a view, which is valid until the table changes. */
  pack(): PackedCounts {
    return { entries: this.#entries.subarray(FIELDS, this.#entriesEnd), text: this.#text.subarray(0, this.#textEnd) };
  }

  toMap(): Map<string, number> {
    const { entries } = this.pack();
    const counts = new Map<string, number>();
    for (let at = 0; at < entries.length; at += FIELDS)
      counts.set(this.#text.toString('utf8', entries[at + START], entries[at + END]), entries[at + COUNT]! >>> 0);
    return counts;
  }

  #insert(bytes: Uint8Array, start: number, end: number, hash: number, count: number): void {
    const textEnd = this.#textEnd + end - start;
    if (textEnd > this.#text.length) this.#text = Buffer.concat([this.#text], 2 * textEnd);
    if (this.#entriesEnd === this.#entries.length) this.#grow();
    const entry = this.#entriesEnd;
    this.#entriesEnd += FIELDS;
    this.#entries[entry] = hash;
    this.#entries[entry + START] = this.#textEnd;
    this.#entries[entry + END] = textEnd;
    this.#entries[entry + COUNT] = count;
    for (let at = start; at < end; at++) this.#text[this.#textEnd++] = bytes[at]!;
    this.#link(entry);
  }

  #grow(): void {
    const entries = new Int32Array(4 * this.#entries.length);
    entries.set(this.#entries);
    this.#entries = entries;
    this.#slots = new Int32Array(entries.length);
    for (let entry = FIELDS; entry < this.#entriesEnd; entry += FIELDS) this.#link(entry);
  }

  #link(entry: number): void {
    const mask = this.#slots.length - 1;
    let slot = this.#entries[entry]! >>> Math.clz32(mask);
    while (this.#slots[slot] !== 0) slot = (slot + 1) & mask;
    this.#slots[slot] = entry;
  }
}
