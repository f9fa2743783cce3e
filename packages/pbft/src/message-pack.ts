/**
 * The subset of MessagePack that PBFT uses: nil, booleans, non-negative numbers, strings, binaries and arrays.
 *
 * Input is scanned before msgpackr sees it. A sender therefore cannot reach msgpackr's extensions, nest deeply, or
 * make it allocate an array that is longer than the input.
 */
import { Packr, Unpackr } from 'msgpackr';

const DEPTH_MAX = 8;
const packr = new Packr({ useRecords: false });
const unpackr = new Unpackr({ useRecords: false });

export function pack(value: readonly unknown[]): Uint8Array {
  return packr.pack(value);
}

/** Decodes an array, or returns undefined for any other input. Binaries in the result share memory with `bytes`. */
export function unpackArray(bytes: Uint8Array): unknown[] | undefined {
  if (skipValue(bytes, 0, 0) !== bytes.length) return undefined;
  // msgpackr caches a DataView on its argument, so it gets its own view of the caller's bytes.
  const value: unknown = unpackr.unpack(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length));
  return Array.isArray(value) ? value : undefined;
}

/** Returns the offset after the value at `at`. For invalid input the result is greater than `bytes.length`. */
function skipValue(bytes: Uint8Array, at: number, depth: number): number {
  const invalid = bytes.length + 1;
  const type = bytes[at];
  if (type === undefined || depth > DEPTH_MAX) return invalid;
  if (type < 0x80 || type === 0xc0 || type === 0xc2 || type === 0xc3) return at + 1;
  if (type >= 0xa0 && type <= 0xbf) return at + 1 + (type & 0x1f);
  if (type >= 0x90 && type <= 0x9f) return skipValues(bytes, at + 1, type & 0x0f, depth);
  if (type >= 0xcc && type <= 0xce) return at + 1 + (1 << (type - 0xcc));
  if (type === 0xcb) return at + 9;
  const isArray = type === 0xdc || type === 0xdd;
  let width: number;
  if (isArray) width = 2 << (type - 0xdc);
  else if (type >= 0xc4 && type <= 0xc6) width = 1 << (type - 0xc4);
  else if (type >= 0xd9 && type <= 0xdb) width = 1 << (type - 0xd9);
  else return invalid;
  let length = 0;
  for (let i = 1; i <= width; i++) length = length * 256 + (bytes[at + i] ?? 0);
  return isArray ? skipValues(bytes, at + 1 + width, length, depth) : at + 1 + width + length;
}

function skipValues(bytes: Uint8Array, from: number, count: number, depth: number): number {
  let at = from;
  for (let left = count; left > 0 && at <= bytes.length; left--) at = skipValue(bytes, at, depth + 1);
  return at;
}
