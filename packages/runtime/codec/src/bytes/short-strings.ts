/**
 * A cache for decoding short ASCII strings. Messages repeat their keys and tags, and a lookup is much cheaper than
 * creating a string. A hit also returns the same string object, so later comparisons are pointer comparisons.
 */

import type { HostBytes } from './host-bytes.ts';

/** The base-2 logarithm of the number of slots. A new string replaces the one with the same hash. */
const SLOT_BITS = 11;
/** Longer strings rarely repeat. */
export const SHORT_LENGTH_MAX = 24;
const WORDS = SHORT_LENGTH_MAX / 4;
/** Up to this length, `fromCharCode` is faster than a call to the host's decoder. */
const JOINED_LENGTH_MAX = 12;
const NOT_ASCII = 0x8080_8080 | 0;
/** Knuth's multiplicative hash. */
const SPREAD = 0x9e37_79b1 | 0;

const { fromCharCode } = String;
const { imul } = Math;

export class ShortStrings {
  private readonly texts: string[] = new Array<string>(1 << SLOT_BITS).fill('');
  /** The bytes of each cached string as 32-bit words. Comparing a word is cheaper than reading one character. */
  private readonly words = new Int32Array(WORDS << SLOT_BITS);

  /**
   * Returns the string at `start`, or `undefined` if it is not ASCII. `length` must be from 1 to `SHORT_LENGTH_MAX`.
   */
  read(bytes: HostBytes, view: DataView, start: number, length: number): string | undefined {
    const end = start + length;
    // Read words from both ends inwards so that none extends past the string. They may overlap in the middle.
    const a = length < 4 ? view.getUint8(start) | (view.getUint8(start + (length >> 1)) << 8) : view.getInt32(start);
    const b = length < 4 ? view.getUint8(end - 1) : view.getInt32(end - 4);
    const c = length > 8 ? view.getInt32(start + 4) : 0;
    const d = length > 12 ? view.getInt32(end - 8) : 0;
    const e = length > 16 ? view.getInt32(start + 8) : 0;
    const f = length > 20 ? view.getInt32(end - 12) : 0;
    // Avoid addition, which would fall back to floating point beyond 32 bits.
    const slot =
      imul(imul(imul(a ^ e, SPREAD) ^ c ^ (d << 1) ^ (f << 2) ^ length, SPREAD) ^ b, SPREAD) >>> (32 - SLOT_BITS);
    const { texts, words } = this;
    const at = slot * WORDS;
    const hasEnds = words[at] === a && words[at + 1] === b;
    if (hasEnds && words[at + 2] === c && words[at + 3] === d && words[at + 4] === e && words[at + 5] === f) {
      const known = texts[slot] as string;
      if (known.length === length) return known;
    }
    if (((a | b | c | d | e | f) & NOT_ASCII) !== 0) return undefined;
    const text = asciiText(bytes, view, start, length);
    texts[slot] = text;
    words[at] = a;
    words[at + 1] = b;
    words[at + 2] = c;
    words[at + 3] = d;
    words[at + 4] = e;
    words[at + 5] = f;
    return text;
  }
}

/** Returns a new string from bytes that are ASCII. `length` must be at least 1. */
export function asciiText(bytes: HostBytes, view: DataView, start: number, length: number): string {
  return length > JOINED_LENGTH_MAX ? bytes.latin1Slice(start, start + length) : joined(view, start, length);
}

/** Unrolled up to `JOINED_LENGTH_MAX`, because spreading an array of character codes is slower. */
function joined(view: DataView, start: number, length: number): string {
  const a = view.getUint8(start);
  if (length === 1) return fromCharCode(a);
  const b = view.getUint8(start + 1);
  if (length === 2) return fromCharCode(a, b);
  const c = view.getUint8(start + 2);
  if (length === 3) return fromCharCode(a, b, c);
  const d = view.getUint8(start + 3);
  if (length === 4) return fromCharCode(a, b, c, d);
  const e = view.getUint8(start + 4);
  if (length === 5) return fromCharCode(a, b, c, d, e);
  const f = view.getUint8(start + 5);
  if (length === 6) return fromCharCode(a, b, c, d, e, f);
  const g = view.getUint8(start + 6);
  if (length === 7) return fromCharCode(a, b, c, d, e, f, g);
  const h = view.getUint8(start + 7);
  if (length === 8) return fromCharCode(a, b, c, d, e, f, g, h);
  const i = view.getUint8(start + 8);
  if (length === 9) return fromCharCode(a, b, c, d, e, f, g, h, i);
  const j = view.getUint8(start + 9);
  if (length === 10) return fromCharCode(a, b, c, d, e, f, g, h, i, j);
  const k = view.getUint8(start + 10);
  if (length === 11) return fromCharCode(a, b, c, d, e, f, g, h, i, j, k);
  return fromCharCode(a, b, c, d, e, f, g, h, i, j, k, view.getUint8(start + 11));
}
