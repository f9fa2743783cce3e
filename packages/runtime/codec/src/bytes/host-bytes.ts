/**
 * String conversion and byte copying. Uses Node.js's Buffer if available, because its methods accept offsets and shared
 * memory. Otherwise uses TextEncoder and TextDecoder.
 */

/** The Buffer methods that the codec uses. */
export interface HostBytes extends Uint8Array {
  utf8Write(text: string, offset: number, length?: number): number;
  latin1Slice(start: number, end: number): string;
  utf8Slice(start: number, end: number): string;
  /** Copies the bytes from `start` to `end` into `target`. */
  copy(target: Uint8Array, targetStart: number, start: number, end: number): void;
  fill(value: number | Uint8Array, start?: number, end?: number): this;
}

/** The methods that copy the characters of a string without transcoding them. Only a Buffer has them. */
export interface RawTextBytes extends HostBytes {
  latin1Write(text: string, offset: number, length: number): number;
  ucs2Write(text: string, offset: number, length: number): number;
  ucs2Slice(start: number, end: number): string;
}

interface BufferStatics {
  from(buffer: ArrayBufferLike, byteOffset: number, length: number): HostBytes;
  byteLength(text: string): number;
  allocUnsafeSlow(length: number): HostBytes;
}

const HostBuffer = (globalThis as unknown as { Buffer?: BufferStatics }).Buffer;
export const hasBuffer: boolean = HostBuffer !== undefined;
const encoder = new TextEncoder();
const strictDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Returns a view of the same memory that has the `HostBytes` methods. */
export function hostBytes(bytes: Uint8Array): HostBytes {
  if (HostBuffer !== undefined) return HostBuffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return withBufferMethods(bytes);
}

/** Up to this length, `set` is faster than a native call. */
const SET_BYTES_MAX = 256;

/** Copies `source` to offset `at`. Long copies avoid `set`, which is much slower when either side is shared memory. */
export function putBytes(bytes: HostBytes, source: Uint8Array, at: number): void {
  if (HostBuffer === undefined || source.length <= SET_BYTES_MAX) bytes.set(source, at);
  else bytes.fill(source, at, at + source.length);
}

/** Allocates bytes in their own ArrayBuffer, without the cost of clearing them. */
export function uninitializedBytes(length: number): Uint8Array {
  return HostBuffer === undefined ? new Uint8Array(length) : new Uint8Array(HostBuffer.allocUnsafeSlow(length).buffer);
}

/** Copies a range of bytes into a Buffer, if the host has that class, with its own unshared ArrayBuffer. */
export function ownBytes(bytes: HostBytes, start: number, end: number): Uint8Array {
  const length = end - start;
  const copy = HostBuffer === undefined ? new Uint8Array(length) : HostBuffer.allocUnsafeSlow(length);
  bytes.copy(copy, 0, start, end);
  return copy;
}

/** Copies a range of bytes into a new, unshared ArrayBuffer. */
export function copyOfBytes(bytes: HostBytes, start: number, end: number): ArrayBuffer {
  return ownBytes(bytes, start, end).buffer as ArrayBuffer;
}

/** Returns the UTF-8 length in bytes of a well-formed string. */
export function utf8Length(text: string): number {
  return HostBuffer === undefined ? encoder.encode(text).length : HostBuffer.byteLength(text);
}

/** @throws TypeError if the bytes are not valid UTF-8. */
export function strictUtf8(bytes: Uint8Array, start: number, end: number): string {
  // Copy first, because a TextDecoder may reject shared memory.
  return strictDecoder.decode(bytes.slice(start, end));
}

/** Adds the `HostBytes` methods to a view of the same memory, for hosts without Buffer. */
export function withBufferMethods(bytes: Uint8Array): HostBytes {
  const own = new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return Object.assign(own, {
    utf8Write: (text: string, offset: number, length = own.length - offset) =>
      encoder.encodeInto(text, own.subarray(offset, offset + length)).written,
    latin1Slice: (start: number, end: number) => {
      let text = '';
      for (let at = start; at < end; at++) text += String.fromCharCode(own[at] as number);
      return text;
    },
    utf8Slice: (start: number, end: number) =>
      new TextDecoder('utf-8', { ignoreBOM: true }).decode(own.slice(start, end)),
    copy: (target: Uint8Array, targetStart: number, start: number, end: number) =>
      target.set(own.subarray(start, end), targetStart),
  });
}
