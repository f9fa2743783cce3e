/** Encodes the values that an entity stores, as self-contained frames of `@troupe/codec`. They are read back equal or rejected. */

import * as util from 'node:util';
import { optionInvalid } from '@troupe/actors';
import { EntityAddress } from '@troupe/actors/host';
import { Decoder, Encoder, type ReferenceHook, valueInspector } from '@troupe/codec';
import { entityError } from '../errors.ts';

/** The most bytes in a state with its reminders, and in any other value. */
export const VALUE_BYTES_MAX = 2 ** 20;

/** Returns the ref of an entity that a stored value mentions. */
export type RefResolver = (type: string, key: string) => object;

let onRef: ((ref: EntityAddress) => void) | undefined;
let resolver: RefResolver | undefined;
/** The ref of an entity is stored as its type and key. The ref of an actor cannot be stored. */
const references: ReferenceHook = {
  is: (value) => value instanceof EntityAddress,
  encode(value) {
    const ref = value as EntityAddress;
    onRef?.(ref);
    return [ref.definition.name, ref.key];
  },
  decode: (data) => (resolver as RefResolver)(...(data as [string, string])),
};
const inspector = valueInspector(util);
const encoders = new Map<string, Encoder>();
const decoder = new Decoder({ references });
let buffer: Uint8Array | undefined;

/** @param root Names the value in errors. @throws TROUPE_VALUE_REFUSED, TROUPE_ENTITY_TOO_LARGE */
export function encodeValue(
  root: 'state' | 'payload' | 'reply' | 'item' | 'event' | 'view',
  value: unknown,
  bytesMax: number = VALUE_BYTES_MAX,
): Uint8Array {
  const encoder = encoders.get(root) ?? newEncoder(root);
  encoder.assertIdle();
  if (buffer === undefined || buffer.length < bytesMax) buffer = new Uint8Array(bytesMax);
  const end = encoder.encodeInto(value, buffer, 0, bytesMax);
  if (end === -1) throw tooLarge(`the ${root}`, bytesMax);
  if (encoder.transfers.length > 0) throw optionInvalid(`the ${root}`, 'free of buffers marked with move()', value);
  return buffer.slice(0, end);
}

/**
 * Encodes a state, and calls `visit` with each ref in it.
 *
 * @param check Is called if the state has instances of classes, whose `decode` functions could fail.
 */
export function encodeState(
  state: unknown,
  visit: (ref: EntityAddress) => void,
  check: (bytes: Uint8Array) => void,
): Uint8Array {
  const { instances } = (encoders.get('state') ?? newEncoder('state')).rules;
  const before = instances.count;
  onRef = visit;
  try {
    const bytes = encodeValue('state', state);
    if (instances.count !== before) check(bytes);
    return bytes;
  } finally {
    onRef = undefined;
  }
}

/** Decodes a stored value. `resolve` recreates the refs in it. */
export function decodeValue(bytes: Uint8Array, resolve: RefResolver): unknown {
  resolver = resolve;
  decoder.reset();
  try {
    return decoder.decode(bytes, 0, bytes.length);
  } finally {
    resolver = undefined;
  }
}

export function tooLarge(what: string, bytesMax: number): Error {
  return entityError(
    'TROUPE_ENTITY_TOO_LARGE',
    `Cannot save more than ${bytesMax} bytes for ${what} of an entity. Nothing was changed. Keep growing data in ctx.items, and write it in smaller parts.`,
    { bytesMax },
  );
}

function newEncoder(root: string): Encoder {
  const encoder = new Encoder({ inspector, references, root });
  // A full log makes the encoder write every object with its keys. Equal states then always have equal bytes.
  encoder.logTo({ append: () => false, rewind: () => {} });
  encoders.set(root, encoder);
  return encoder;
}
