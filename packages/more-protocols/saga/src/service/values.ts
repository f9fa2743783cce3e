/**
 * Encodes a saga's data and results for the log: a format version byte, then one self-contained frame of
 * `@troupe/codec`. A value is therefore read back equal, or is rejected before it is stored.
 */
import * as util from 'node:util';
import { optionInvalid } from '@troupe/actors';
import { Decoder, Encoder, isSameValue, valueInspector } from '@troupe/codec';
import { sagaError } from './errors.ts';

const FORMAT_VERSION = 1;
const VALUE_BYTES_MAX = 256 * 1024;

const encoder = new Encoder({ inspector: valueInspector(util) });
const decoder = new Decoder();
let buffer: Uint8Array | undefined;

/** @throws TROUPE_VALUE_REFUSED, TROUPE_SAGA_TOO_LARGE, TROUPE_OPTION_INVALID */
export function encodeValue(what: string, value: unknown): Uint8Array {
  buffer ??= new Uint8Array(VALUE_BYTES_MAX);
  buffer[0] = FORMAT_VERSION;
  encoder.assertIdle();
  encoder.reset();
  const end = encoder.encodeInto(value, buffer, 1, buffer.length);
  if (end === -1) {
    const message = `Cannot store ${what}: it is larger than ${VALUE_BYTES_MAX} bytes. Store it elsewhere, and pass its key.`;
    throw sagaError('TROUPE_SAGA_TOO_LARGE', message);
  }
  if (encoder.transfers.length > 0) throw optionInvalid(what, 'free of buffers marked with move()', value);
  return buffer.slice(0, end);
}

/** Returns a new copy of the value. `null` is how an undefined result is stored. @throws TROUPE_SAGA_RECORD_MALFORMED */
export function decodeValue(bytes: Uint8Array | null): unknown {
  if (bytes === null) return undefined;
  if (bytes[0] !== FORMAT_VERSION) {
    const message = `A stored value has format ${bytes[0]}, but this version reads format ${FORMAT_VERSION}. Upgrade Troupe.`;
    throw sagaError('TROUPE_SAGA_RECORD_MALFORMED', message);
  }
  decoder.reset();
  return decoder.decode(bytes, 1, bytes.length);
}

/** Compares two encoded values, ignoring the order of object keys. */
export function holdSameValue(a: Uint8Array, b: Uint8Array): boolean {
  return Buffer.compare(a, b) === 0 || isSameValue(decodeValue(a), decodeValue(b));
}
