/** Reads the arrays of strings that `encode/string-lists.ts` writes. */

import type { Decoder } from './decoder.ts';

/** The text is decoded in pieces of this size, because each string keeps the piece that it was cut from alive. */
const PIECE_LENGTH = 320;

export function decodeStrings(decoder: Decoder): string[] {
  const { view } = decoder;
  const count = decoder.uint32();
  const first = decoder.take(count);
  const end = first + count;
  const strings = decoder.track<string[]>([]);
  decoder.count();
  for (let at = first; at < end; ) {
    let next = at;
    let characters = 0;
    while (next < end && characters < PIECE_LENGTH) characters += view.getUint8(next++);
    const piece = decoder.latin1(characters);
    for (let from = 0; at < next; at++) strings.push(piece.slice(from, (from += view.getUint8(at))));
  }
  return strings;
}
