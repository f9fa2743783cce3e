/** Checks untrusted MessagePack before msgpackr decodes it. */

const DEPTH_MAX = 16;
/** msgpackr writes `undefined` as this one-byte extension, with type 0 and value 0. */
const FIXEXT_1 = 0xd4;

/**
 * Returns whether `bytes` is exactly one MessagePack value without extensions, nested at most 16 levels deep. The
 * extension for `undefined` is allowed.
 *
 * Such input cannot make msgpackr allocate an array that is longer than the input, or compile a record definition into
 * code, which it does even with `useRecords: false`.
 *
 * @param allows Narrows the accepted types. It receives the first byte of each value.
 */
export function isPlainMessagePack(bytes: Uint8Array, allows?: (type: number) => boolean): boolean {
  return skipValues(bytes, 0, 1, 0, allows) === bytes.length;
}

/** Returns the offset after the value at `at`. For invalid input the result is greater than `bytes.length`. */
export function endOfPlainValue(bytes: Uint8Array, at: number): number {
  return skipValue(bytes, at, 0, undefined);
}

type Allows = ((type: number) => boolean) | undefined;

/** Returns the offset after `count` values. For invalid input the result is greater than `bytes.length`. */
function skipValues(bytes: Uint8Array, from: number, count: number, depth: number, allows: Allows): number {
  let at = from;
  for (let left = count; left > 0 && at <= bytes.length; left--) at = skipValue(bytes, at, depth, allows);
  return at;
}

function skipValue(bytes: Uint8Array, at: number, depth: number, allows: Allows): number {
  const invalid = bytes.length + 1;
  const type = bytes[at];
  if (type === undefined || depth > DEPTH_MAX || allows?.(type) === false) return invalid;
  // Small integers, nil and booleans.
  if (type < 0x80 || type >= 0xe0 || type === 0xc0 || type === 0xc2 || type === 0xc3) return at + 1;
  // Short maps, arrays and strings.
  if (type < 0x90) return skipValues(bytes, at + 1, 2 * (type & 0x0f), depth + 1, allows);
  if (type < 0xa0) return skipValues(bytes, at + 1, type & 0x0f, depth + 1, allows);
  if (type < 0xc0) return at + 1 + (type & 0x1f);
  // Floats and integers. The low two bits give the width.
  if (type >= 0xca && type <= 0xd3) return at + 1 + (1 << (type & 3));
  if (type === FIXEXT_1) return bytes[at + 1] === 0 && bytes[at + 2] === 0 ? at + 3 : invalid;
  // Arrays, maps, binaries and strings, whose length follows in `width` bytes.
  let width: number;
  if (type >= 0xdc) width = 2 << (type & 1);
  else if (type >= 0xc4 && type <= 0xc6) width = 1 << (type - 0xc4);
  else if (type >= 0xd9) width = 1 << (type - 0xd9);
  else return invalid;
  let length = 0;
  for (let i = 1; i <= width; i++) length = length * 256 + (bytes[at + i] ?? 0);
  const start = at + 1 + width;
  if (type < 0xdc) return start + length;
  return skipValues(bytes, start, type < 0xde ? length : 2 * length, depth + 1, allows);
}
