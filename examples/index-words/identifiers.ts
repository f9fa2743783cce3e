/**
 * An identifier follows JavaScript's rules: Unicode letters, digits, `_` and `$`, not starting with a digit. One that is
 * longer than 128 characters is ignored. The readers and the single-threaded count both use `countIdentifiers`.
 */

const IDENTIFIERS = /(?<![\p{ID_Continue}$])[\p{ID_Start}_$][\p{ID_Continue}$]{0,127}(?![\p{ID_Continue}$])/gu;
const NON_ASCII = /[\x80-\uffff]/;
const ASCII_IDENTIFIER = /^\D.{0,127}$/;
const SEPARATORS = Uint8Array.from({ length: 0x80 }, (_, code) => Number(/[^\w$]/.test(String.fromCharCode(code))));

/** Returns whether a byte or a UTF-16 code unit is an ASCII character that no identifier contains. */
export function isSeparator(code: number): boolean {
  return code < 0x80 && SEPARATORS[code] === 1;
}

/**
 * Adds the identifiers of a text to `counts`.
 *
 * @param keyOf returns the string to store for a new identifier
 */
export function countIdentifiers(text: string, counts: Map<string, number>, keyOf = (word: string) => word): void {
  let start = 0;
  for (let end = 0; end <= text.length; end++) {
    if (end < text.length && !isSeparator(text.charCodeAt(end))) continue;
    if (end > start) countRun(text.slice(start, end), counts, keyOf);
    start = end + 1;
  }
}

/** Counts the text between two separators. Regular expressions are slow, so a known identifier needs none. */
function countRun(run: string, counts: Map<string, number>, keyOf: (word: string) => string): void {
  const count = counts.get(run);
  if (count !== undefined) counts.set(run, count + 1);
  else if (NON_ASCII.test(run))
    for (const [word] of run.matchAll(IDENTIFIERS)) counts.set(keyOf(word), (counts.get(word) ?? 0) + 1);
  else if (ASCII_IDENTIFIER.test(run)) counts.set(keyOf(run), 1);
}
