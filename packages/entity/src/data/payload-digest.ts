/** Digests of payloads, which tell a retry from a new call with the same `requestId`. They are stored, and must not change. */

import { hash } from 'node:crypto';
import * as util from 'node:util';
import { isRef } from '@troupe/actors';
import { EntityAddress } from '@troupe/actors/host';
import { Encoder, type ReferenceHook, valueInspector } from '@troupe/codec';

/** All actor refs count as equal, because a caller that has restarted repeats its call with a new one. */
const references: ReferenceHook = {
  is: (value) => value instanceof EntityAddress || isRef(value),
  encode: (value) => (value instanceof EntityAddress ? [value.definition.name, value.key] : null),
  decode: (data) => data as object,
};
const encoder = new Encoder({ inspector: valueInspector(util), references, root: 'payload' });
// As in `encodeValue`, a full log gives equal values equal bytes.
encoder.logTo({ append: () => false, rewind: () => {} });

/** Returns the first 48 bits of the SHA-256 of a result of `encodeValue`. */
export const digestOfEncoded = (bytes: Uint8Array): number => Number.parseInt(hash('sha256', bytes).slice(0, 12), 16);

/** Returns undefined if the payload is too large to encode. Call it before the handler, which may change the payload. */
export function digestOf(payload: unknown): number | undefined {
  try {
    return digestOfEncoded(encoder.encode(payload));
  } catch {
    return undefined;
  }
}
