/**
 * A cache for decoding the keys of maps. V8 must look up a new string in its table of names before it can be a key, which
 * costs several times as much as finding it here. A program has a limited vocabulary of names, so all decoders of a
 * thread share one cache.
 */

import type { HostBytes } from './host-bytes.ts';
import { asciiText } from './short-strings.ts';
import { mayAnnounceKey } from './wire.ts';

/** The base-2 logarithm of the number of slots. A new key replaces the one with the same hash. */
const SLOT_BITS = 13;
export const KNOWN_KEY_LENGTH_MAX = 44;
/** A slot has the key's length, and then its bytes. */
const WORDS = 1 + KNOWN_KEY_LENGTH_MAX / 4;
const NOT_ASCII = 0x8080_8080 | 0;
const SPREAD = 0x9e37_79b1 | 0;

const { imul } = Math;

export class KnownKeys {
  private readonly keys: string[] = new Array<string>(1 << SLOT_BITS).fill('');
  private readonly words = new Int32Array(WORDS << SLOT_BITS);

  /**
   * Returns the key at `start` if it is ASCII, and can be assigned without any check. `length` must be from 1 to
   * `KNOWN_KEY_LENGTH_MAX`.
   */
  read(bytes: HostBytes, view: DataView, start: number, length: number): string | undefined {
    // The last word may overlap the one before it, so that it does not extend past the key.
    const lastAt = start + length - 4;
    const last =
      length < 4
        ? view.getUint8(start) | (view.getUint8(start + (length >> 1)) << 8) | (view.getUint8(lastAt + 3) << 16)
        : view.getInt32(lastAt, true);
    let hash = imul(last ^ length, SPREAD);
    for (let at = start; at < lastAt; at += 4) hash = imul(hash ^ (hash >>> 15) ^ view.getInt32(at, true), SPREAD);
    const slot = hash >>> (32 - SLOT_BITS);
    const { words } = this;
    let word = slot * WORDS;
    if (words[word] === length && words[word + 1] === last) {
      let at = start;
      for (word += 2; at < lastAt && words[word] === view.getInt32(at, true); at += 4) word++;
      if (at >= lastAt) return this.keys[slot];
    }
    return this.add(bytes, view, start, length, last, slot);
  }

  private add(
    bytes: HostBytes,
    view: DataView,
    start: number,
    length: number,
    last: number,
    slot: number,
  ): string | undefined {
    const { words } = this;
    const first = slot * WORDS;
    let bits = (words[first + 1] = last);
    for (let at = 0; at < length - 4; at += 4) bits |= words[first + 2 + (at >> 2)] = view.getInt32(start + at, true);
    words[first] = 0;
    if ((bits & NOT_ASCII) !== 0) return undefined;
    const key = asciiText(bytes, view, start, length);
    if (!mayAnnounceKey(key)) return undefined;
    words[first] = length;
    return (this.keys[slot] = key);
  }
}
