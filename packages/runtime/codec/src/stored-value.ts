/** Encodes one value as self-contained bytes, which is how every service stores a user's value. */

import { Decoder } from './decode/decoder.ts';
import { Encoder } from './encode/encoder.ts';
import type { ValueInspector } from './values/inspector.ts';

/** Options for `encodeValue`. */
export interface ValueOptions {
  /** The host's type checks. See `valueInspector`. */
  readonly inspector: ValueInspector;
  /**
   * The name of the value in error paths.
   *
   * @default 'value'
   */
  readonly root?: string;
  /** A byte to put before the value, such as the version of a stored form. Pass 1 as the `start` of `decodeValue`. */
  readonly prefix?: number;
}

const BYTES_MAX = 2 ** 30;

/** Creating an encoder or a decoder takes longer than using it. Each is absent while a class's codec or a getter runs. */
const idleEncoders = new WeakMap<ValueInspector, Encoder | undefined>();
let idleDecoder: Decoder | undefined;

/**
 * Validates a value and returns its bytes in a new buffer. The bytes depend only on the value, but may change between
 * releases. Equal values can have different bytes, so use `isSameValue` to compare them.
 *
 * @throws TROUPE_VALUE_REFUSED if a message cannot carry the value, or if it holds a ref, or moved or shared memory.
 */
export function encodeValue(value: unknown, { inspector, root = 'value', prefix }: ValueOptions): Uint8Array {
  const encoder = idleEncoders.get(inspector) ?? newEncoder(inspector);
  idleEncoders.set(inspector, undefined);
  try {
    return encoder.encodeAlone(value, root, prefix);
  } finally {
    idleEncoders.set(inspector, encoder);
  }
}

function newEncoder(inspector: ValueInspector): Encoder {
  const encoder = new Encoder({ inspector, maxBytes: BYTES_MAX });
  encoder.logTo({ append: () => false, rewind: () => {} });
  return encoder;
}

/**
 * Returns a new copy of the value in `bytes`, which may be untrusted. It also reads the first frame of any `Encoder`.
 *
 * @throws TROUPE_FRAME_MALFORMED
 */
export function decodeValue(bytes: Uint8Array, start: number = 0): unknown {
  const decoder = idleDecoder ?? new Decoder({ untrusted: true, maxObjects: Infinity });
  idleDecoder = undefined;
  try {
    return decoder.decode(bytes, start, bytes.length);
  } finally {
    decoder.reset();
    idleDecoder = decoder;
  }
}
