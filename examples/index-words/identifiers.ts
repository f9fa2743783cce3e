/**
 * An identifier follows JavaScript's rules: Unicode letters, digits, `_` and `$`, not starting with a digit. One that is
 * longer than 128 characters is ignored. The readers and the single-threaded count both use `countIdentifiers`.
 */

import { hashByte, type WordCounts } from './word-counts.ts';

const LENGTH_MAX = 128;
const IDENTIFIERS = /(?<![\p{ID_Continue}$])[\p{ID_Start}_$][\p{ID_Continue}$]{0,127}(?![\p{ID_Continue}$])/gu;
const SEPARATORS = Uint8Array.from({ length: 256 }, (_, code) =>
  Number(/[^\w$\x80-\xff]/.test(String.fromCharCode(code))),
);

/** Returns whether a byte or a UTF-16 code unit is an ASCII character that no identifier contains. */
export function isSeparator(code: number): boolean {
  return SEPARATORS[code] === 1;
}

/** Adds the identifiers of a text in UTF-8 to `counts`. */
export function countIdentifiers(text: Buffer, counts: WordCounts): void {
  const { length } = text;
  for (let end = 0; end < length; end++) {
    const first = text[end]!;
    if (SEPARATORS[first] === 1) continue;
    const start = end;
    let hash = 0;
    let bits = 0;
    for (; end < length && SEPARATORS[text[end]!] === 0; end++) {
      hash = hashByte(hash, text[end]!);
      bits |= text[end]!;
    }
    const startsWithDigit = first >= 0x30 && first <= 0x39;
    if (bits >= 0x80) countUnicode(text, start, end, counts);
    else if (!startsWithDigit && end - start <= LENGTH_MAX) counts.add(text, start, end, hash, 1);
  }
}

/** Regular expressions are slow, so only text beyond ASCII uses one. */
function countUnicode(text: Buffer, start: number, end: number, counts: WordCounts): void {
  for (const word of text.toString('utf8', start, end).match(IDENTIFIERS) ?? []) {
    const bytes = Buffer.from(word);
    counts.add(bytes, 0, bytes.length, bytes.reduce(hashByte, 0), 1);
  }
}
