/**
 * Encodes a user's records with `@troupe/codec`, so that a value is read back equal or is rejected. msgpackr would
 * silently change some values, such as -0, lone surrogates and class instances.
 */

import { optionInvalid } from '@troupe/actors';
import { nodeInspector } from '@troupe/actors/internal';
import { Decoder, Encoder } from '@troupe/codec';

/** The limit for a member's whole durable state, which is encoded as one value. */
const BYTES_MAX = 2 ** 30;

const decoder = new Decoder();

/**
 * Returns a function that encodes a value as one self-contained frame. The bytes depend on the shapes that it has seen
 * before, so each store has its own, and a simulated run does not depend on an earlier one.
 *
 * The function throws TROUPE_VALUE_REFUSED and TROUPE_OPTION_INVALID.
 */
export function valueEncoder(): (value: unknown) => Uint8Array {
  const encoder = new Encoder({ inspector: nodeInspector(), maxBytes: BYTES_MAX });
  return (value) => {
    encoder.assertIdle();
    encoder.reset();
    const bytes = encoder.encode(value);
    if (encoder.transfers.length > 0) throw optionInvalid('the value', 'free of moved or shared memory', value);
    return bytes;
  };
}

export function decodeValue(bytes: Uint8Array): unknown {
  decoder.reset();
  return decoder.decode(bytes, 0, bytes.length);
}
