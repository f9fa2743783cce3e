/**
 * Arrays of ids, paths and similar strings between threads: their number, one byte for each length, then the joined
 * text in Latin-1. Converting each string on its own would take a native call on both sides.
 */

import { isWide } from '../bytes/byte-writer.ts';
import type { RawTextBytes } from '../bytes/host-bytes.ts';
import { Ext } from '../bytes/wire.ts';
import type { Encoder } from './encoder.ts';

/** Shorter arrays are written element by element. */
export const STRINGS_MIN = 32;
/** Below this mean length, separate strings need no native calls. */
const MEAN_LENGTH_MIN = 16;
const LENGTH_MAX = 0xff;

/** Returns the end offset, or -1 if this form does not suit the array, which must be dense. */
export function encodeStrings(encoder: Encoder, value: readonly unknown[], at: number): number {
  const { out } = encoder;
  if (!out.writesRawText || typeof value[0] !== 'string') return -1;
  const { length } = value;
  const bytes = out.bytes as RawTextBytes;
  const start = out.openExt(Ext.Strings, at);
  const textStart = start + 4 + length;
  out.require(textStart);
  out.view.setUint32(start, length);
  let characters = 0;
  for (let index = 0; index < length; index++) {
    const element = value[index];
    if (typeof element !== 'string' || element.length > LENGTH_MAX) return -1;
    characters += bytes[start + 4 + index] = element.length;
  }
  if (characters < MEAN_LENGTH_MIN * length) return -1;
  out.require(textStart + characters);
  const text = Array.prototype.join.call(value, '');
  if (text.length !== characters || isWide(text)) return -1;
  // The array counts towards the depth limit.
  encoder.depth = encoder.enter();
  return out.closeExt(start, textStart + bytes.latin1Write(text, textStart, characters));
}
