/** Digests of payloads, which tell a retry from a new call with the same `requestId`. They are stored, and must not change. */

import { hash } from 'node:crypto';
import * as util from 'node:util';
import { isRef } from '@troupe/actors';
import { EntityAddress } from '@troupe/actors/host';
import { Encoder, type ReferenceHook, valueInspector } from '@troupe/codec';
import { decodeValue, type RefResolver } from './values.ts';

/** All actor refs count as equal, because a caller that has restarted repeats its call with a new one. */
const references: ReferenceHook = {
  is: (value) => value instanceof EntityAddress || isRef(value),
  encode: (value) => (value instanceof EntityAddress ? [value.definition.name, value.key] : null),
  decode: (data) => data as object,
};
const encoder = new Encoder({ inspector: valueInspector(util), references, root: 'payload' });
// As in `encodeValue`, a full log gives equal values equal bytes.
encoder.logTo({ append: () => false, rewind: () => {} });

/** Bounds on a canonical copy, in which a cycle is endless and shared parts repeat. A value counts 8, plus its text. */
const CANONICAL_MAX = { size: 2 ** 21, depth: 64 } as const;

/**
 * Returns the first 48 bits of the SHA-256 of the encoded payload, or undefined if it is too large to encode. Call it
 * before the handler, which may change the payload.
 */
export function digestOf(payload: unknown): number | undefined {
  try {
    return Number.parseInt(hash('sha256', encoder.encode(canonical(payload))).slice(0, 12), 16);
  } catch {
    return undefined;
  }
}

/** Returns the digest of a result of `encodeValue`, or undefined if it cannot be decoded. */
export function digestOfEncoded(bytes: Uint8Array, refs: RefResolver): number | undefined {
  try {
    return digestOf(decodeValue(bytes, refs));
  } catch {
    return undefined;
  }
}

/**
 * Sorts the keys of objects and copies shared parts, because a retry may have passed through JSON or a database.
 * Returns the payload unchanged if the copy would exceed the bounds.
 */
function canonical(payload: unknown): unknown {
  let size = 0;
  const copy = (value: unknown, depth: number): unknown => {
    size += typeof value === 'string' ? 8 + value.length : 8;
    if (depth > CANONICAL_MAX.depth) size = Infinity;
    if (typeof value !== 'object' || value === null || size > CANONICAL_MAX.size) return value;
    if (Array.isArray(value)) return value.map((item) => copy(item, depth + 1));
    const prototype = Object.getPrototypeOf(value);
    if (prototype === Date.prototype) return new Date(value as Date);
    if (prototype !== Object.prototype && prototype !== null) return value;
    const keys = Object.keys(value).sort();
    return Object.fromEntries(keys.map((key) => [key, copy(Reflect.get(value, key), depth + 1)]));
  };
  const result = copy(payload, 0);
  return size > CANONICAL_MAX.size ? payload : result;
}
