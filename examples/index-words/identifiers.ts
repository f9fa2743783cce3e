/**
 * An identifier follows JavaScript's rules: Unicode letters, digits, `_` and `$`, not starting with a digit. One that is
 * longer than 128 characters is ignored. The readers and the single-threaded count both use `countIdentifiers`.
 */

/** Finds candidates quickly. Matching Unicode properties is slower, so it is done only for new candidates. */
const RUNS = /[\w$\x80-\uffff]+/g;
const IDENTIFIERS = /(?<![\p{ID_Continue}$])[\p{ID_Start}_$][\p{ID_Continue}$]{0,127}(?![\p{ID_Continue}$])/gu;
const NON_ASCII = /[\x80-\uffff]/;
const ASCII_IDENTIFIER = /^\D.{0,127}$/;

/** Returns whether a byte or a UTF-16 code unit is an ASCII character that no identifier contains. */
export function isSeparator(code: number): boolean {
  return code < 0x80 && !/[\w$]/.test(String.fromCharCode(code));
}

/**
 * Adds the identifiers of a text to `counts`.
 *
 * @param keyOf returns the string to store for a new identifier
 */
export function countIdentifiers(text: string, counts: Map<string, number>, keyOf = (word: string) => word): void {
  for (const [run] of text.matchAll(RUNS)) {
    const count = counts.get(run);
    if (count !== undefined) counts.set(run, count + 1);
    else if (NON_ASCII.test(run))
      for (const [word] of run.matchAll(IDENTIFIERS)) counts.set(keyOf(word), (counts.get(word) ?? 0) + 1);
    else if (ASCII_IDENTIFIER.test(run)) counts.set(keyOf(run), 1);
  }
}
