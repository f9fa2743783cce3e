/** The subset of MessagePack that PBFT uses: nil, booleans, non-negative numbers, strings, binaries and arrays. */
import { isPlainMessagePack } from '@troupe/codec';
import { Packr, Unpackr } from 'msgpackr';

const packr = new Packr({ useRecords: false });
const unpackr = new Unpackr({ useRecords: false });

export function pack(value: readonly unknown[]): Uint8Array {
  return packr.pack(value);
}

const BINARY_32 = 0xc6;

/** Returns the start of `pack([...values, binary])`, up to the contents of a binary of at least 64 KiB. */
export function packHead(values: readonly unknown[], binaryLength: number): Uint8Array {
  const packed = pack([...values, null]);
  const head = new Uint8Array(packed.length + 4);
  head.set(packed);
  head[packed.length - 1] = BINARY_32;
  new DataView(head.buffer).setUint32(packed.length, binaryLength);
  return head;
}

const SLAB_BYTES = 8_192;
let slab: Uint8Array = new Uint8Array(0);
let used = 0;

/** Returns zeroed bytes for a small frame. They are cut from a slab, because allocating costs more than encoding. */
export function allocate(length: number): Uint8Array {
  if (used + length > slab.length) {
    // msgpackr returns a Buffer in Node.js. A message holds only a Buffer's own bytes, but all memory of another view.
    slab = pack([new Uint8Array(SLAB_BYTES)]).subarray(-SLAB_BYTES);
    used = 0;
  }
  used += length;
  return slab.subarray(used - length, used);
}

/** Decodes an array, or returns undefined for any other input. Binaries in the result share memory with `bytes`. */
export function unpackArray(bytes: Uint8Array): unknown[] | undefined {
  if (!isPlainMessagePack(bytes, isUsed)) return undefined;
  // msgpackr caches a DataView on its argument, so it gets its own view of the caller's bytes.
  const value: unknown = unpackr.unpack(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length));
  return Array.isArray(value) ? value : undefined;
}

/** Excludes maps, signed and 64-bit integers, 32-bit floats and extensions. */
function isUsed(type: number): boolean {
  if (type < 0xc7) return type < 0x80 || type >= 0x90;
  return (type >= 0xcb && type <= 0xce) || (type >= 0xd9 && type <= 0xdd);
}
