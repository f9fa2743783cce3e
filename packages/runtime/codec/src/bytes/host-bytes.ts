/** String conversion and byte copying through Node.js's Buffer, whose methods accept offsets and shared memory. */

/** The Buffer methods that the codec uses. */
export interface HostBytes extends Uint8Array {
  utf8Write(text: string, offset: number, length?: number): number;
  latin1Write(text: string, offset: number, length: number): number;
  ucs2Write(text: string, offset: number, length: number): number;
  ucs2Slice(start: number, end: number): string;
  latin1Slice(start: number, end: number): string;
  utf8Slice(start: number, end: number): string;
  /** Copies the bytes from `start` to `end` into `target`. */
  copy(target: Uint8Array, targetStart: number, start: number, end: number): void;
  fill(value: number | Uint8Array, start?: number, end?: number): this;
}

interface BufferStatics {
  from(buffer: ArrayBufferLike, byteOffset: number, length: number): HostBytes;
  byteLength(text: string): number;
  allocUnsafeSlow(length: number): HostBytes;
}

const HostBuffer = (globalThis as unknown as { Buffer: BufferStatics }).Buffer;
const strictDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Returns a view of the same memory that has the `HostBytes` methods. */
export function hostBytes(bytes: Uint8Array): HostBytes {
  return HostBuffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Up to this length, `set` is faster than a native call. */
const SET_BYTES_MAX = 256;

/** Copies `source` to offset `at`. Long copies avoid `set`, which is much slower when either side is shared memory. */
export function putBytes(bytes: HostBytes, source: Uint8Array, at: number): void {
  if (source.length <= SET_BYTES_MAX) bytes.set(source, at);
  else bytes.fill(source, at, at + source.length);
}

/** Allocates bytes in their own ArrayBuffer, without the cost of clearing them. */
export function uninitializedBytes(length: number): Uint8Array {
  return new Uint8Array(HostBuffer.allocUnsafeSlow(length).buffer);
}

/** Copies a range of bytes into a Buffer with its own unshared ArrayBuffer. */
export function ownBytes(bytes: HostBytes, start: number, end: number): Uint8Array {
  const length = end - start;
  const copy = HostBuffer.allocUnsafeSlow(length);
  bytes.copy(copy, 0, start, end);
  return copy;
}

/** Copies a range of bytes into a new, unshared ArrayBuffer. */
export function copyOfBytes(bytes: HostBytes, start: number, end: number): ArrayBuffer {
  return ownBytes(bytes, start, end).buffer as ArrayBuffer;
}

/** Returns the UTF-8 length in bytes of a well-formed string. */
export function utf8Length(text: string): number {
  return HostBuffer.byteLength(text);
}

/** @throws TypeError if the bytes are not valid UTF-8. */
export function strictUtf8(bytes: Uint8Array, start: number, end: number): string {
  // Copy first, because a TextDecoder may reject shared memory.
  return strictDecoder.decode(bytes.slice(start, end));
}
