/** The default hash function. Stored data is placed by it, so its results must never change. */
import { checkKey } from './arguments.ts';

/** The highest position on a ring. Positions are unsigned 32-bit integers. */
export const POSITION_MAX = 0xffff_ffff;

/**
 * Returns the position of a key on a ring with the default hash function: FNV-1a over the UTF-16 code units, followed by
 * the MurmurHash3 finalizer. The function is not cryptographic.
 */
export function hashKey(key: string): number {
  checkKey(key);
  return mix(fnv1a(key)) >>> 0;
}

/** Returns a signed 32-bit integer. */
export function fnv1a(text: string): number {
  let hash = 0x811c9dc5 | 0;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  return hash;
}

/** The MurmurHash3 finalizer: each input bit affects every output bit. Returns a signed 32-bit integer. */
export function mix(value: number): number {
  const first = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  const second = Math.imul(first ^ (first >>> 13), 0xc2b2ae35);
  return second ^ (second >>> 16);
}
