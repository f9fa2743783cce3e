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
  /** Decodes a value with instances of registered classes once, to reject it if a class's `decode` function throws. */
  readonly checksClasses?: boolean;
}

const BYTES_MAX = 2 ** 30;
/** Up to this size, copying a value into memory that the decoder knows is faster than creating views of it. */
const COPIED_BYTES_MAX = 4_096;

interface Reader {
  readonly decoder: Decoder;
  readonly scratch: Uint8Array;
}

/** Creating an encoder or a decoder takes longer than using it. Each is absent while a class's codec or a getter runs. */
const idleEncoders = new WeakMap<ValueInspector, Encoder | undefined>();
let idleReader: Reader | undefined;

/**
 * Validates a value and returns its bytes in a new buffer. The bytes depend only on the value, but may change between
 * releases. Equal values can have different bytes, so use `isSameValue` to compare them.
 *
 * @throws TROUPE_VALUE_REFUSED if a message cannot carry the value, or if it holds a ref, or moved or shared memory.
 * @throws TROUPE_FRAME_MALFORMED if `checksClasses` finds an instance that cannot be decoded.
 */
export function encodeValue(value: unknown, options: ValueOptions): Uint8Array {
  const { inspector, root = 'value', prefix, checksClasses = false } = options;
  const encoder = idleEncoders.get(inspector) ?? new Encoder({ inspector, maxBytes: BYTES_MAX });
  idleEncoders.set(inspector, undefined);
  try {
    const { instances } = encoder.rules;
    const before = instances.count;
    const bytes = encoder.encodeAlone(value, root, prefix);
    if (checksClasses && instances.count !== before) decodeValue(bytes, prefix === undefined ? 0 : 1);
    return bytes;
  } finally {
    idleEncoders.set(inspector, encoder);
  }
}

/**
 * Returns a new copy of the value in `bytes`, which may be untrusted. It also reads the first frame of any `Encoder`.
 *
 * @throws TROUPE_FRAME_MALFORMED
 */
export function decodeValue(bytes: Uint8Array, start: number = 0): unknown {
  const reader = idleReader ?? newReader();
  const { decoder, scratch } = reader;
  idleReader = undefined;
  try {
    if (bytes.length > COPIED_BYTES_MAX) return decoder.decode(bytes, start, bytes.length);
    scratch.set(bytes);
    return decoder.decode(scratch, start, bytes.length);
  } finally {
    decoder.reset();
    idleReader = reader;
  }
}

const newReader = (): Reader => ({
  decoder: new Decoder({ untrusted: true, maxObjects: Infinity }),
  scratch: new Uint8Array(COPIED_BYTES_MAX),
});
