/**
 * Arrays of strings between threads, such as the lines of a file. Joining many strings in one call is several times faster
 * than adding each to a bundle.
 *
 * The array's length is followed by segments. A segment has a 16-bit length for each of its strings, a byte of flags, and
 * the characters of all its strings as V8 stores them.
 */

import type { ByteReader } from './byte-reader.ts';
import type { ByteWriter } from './byte-writer.ts';
import { Malformed } from './malformed.ts';
import { BUNDLE_LENGTH_MAX } from './text-bundles.ts';
import { Ext } from './wire.ts';

/** A shorter array gains nothing. */
export const STRINGS_MIN = 16;
/** One wide character makes its whole segment wide. */
const SEGMENT_STRINGS = 256;
const LENGTH_MAX = 0xffff;
/** For longer strings, the copy that joins them costs more than a native call for each. */
const MEAN_LENGTH_MAX = 1_024;
const WIDE = 1;
const PADDED = 2;

const { join, slice } = Array.prototype;

/** Returns the end offset, or -1 unless the dense array holds only strings of a suitable length. @throws OVERFLOW */
export function writeStringList(out: ByteWriter, value: readonly unknown[], at: number): number {
  const { length } = value;
  for (let index = 0; index < length; index++) if (typeof value[index] !== 'string') return -1;
  const start = out.openExt(Ext.Strings, at);
  let end = out.number(length, start);
  for (let first = 0; first < length && end !== -1; first += SEGMENT_STRINGS) {
    const count = Math.min(SEGMENT_STRINGS, length - first);
    // An element can be a getter, so the lengths and the text are taken from one copy.
    end = writeSegment(out, slice.call(value, first, first + count), count, end);
  }
  return end === -1 ? -1 : out.closeExt(start, end);
}

function writeSegment(out: ByteWriter, strings: readonly unknown[], count: number, at: number): number {
  const { bytes, view } = out;
  const flagsAt = at + 2 * count;
  out.require(flagsAt + 2);
  let total = 0;
  for (let index = 0; index < count; index++) {
    const text = strings[index];
    if (typeof text !== 'string' || text.length > LENGTH_MAX) return -1;
    view.setUint16(at + 2 * index, text.length, true);
    total += text.length;
  }
  if (total > MEAN_LENGTH_MAX * Math.max(count, STRINGS_MIN)) return -1;
  out.require(flagsAt + 1 + total);
  const text = join.call(strings, '');
  if (!out.isWide(text)) {
    bytes[flagsAt] = 0;
    return flagsAt + 1 + bytes.latin1Write(text, flagsAt + 1, total);
  }
  // Node.js makes an extra copy of code units at an odd address.
  const padding = (flagsAt + 1) & 1;
  const start = flagsAt + 1 + padding;
  out.require(start + 2 * total);
  view.setUint16(flagsAt, WIDE | (padding * PADDED), true);
  return start + bytes.ucs2Write(text, start, 2 * total);
}

/** @throws Malformed */
export function readStringList(reader: ByteReader, length: number): string[] {
  const { view } = reader;
  const strings = new Array<string>(length);
  for (let index = 0; index < length;) {
    const count = Math.min(SEGMENT_STRINGS, length - index);
    let at = reader.take(2 * count);
    const end = at + 2 * count;
    const flags = reader.uint8();
    if ((flags & PADDED) !== 0) reader.take(1);
    // A decoded string keeps the text that it was cut from in memory, so that text is no longer than a bundle.
    while (at < end) {
      let total = view.getUint16(at, true);
      let stop = at + 2;
      for (; stop < end && total + view.getUint16(stop, true) <= BUNDLE_LENGTH_MAX; stop += 2)
        total += view.getUint16(stop, true);
      const text = (flags & WIDE) === 0 ? reader.latin1(total) : reader.utf16(2 * total);
      let taken = 0;
      for (; at < stop; at += 2) strings[index++] = text.slice(taken, (taken += view.getUint16(at, true)));
      if (taken !== total) throw new Malformed('a string beyond its text');
    }
  }
  return strings;
}
