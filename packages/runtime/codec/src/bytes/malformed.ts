/**
 * Thrown internally and converted to a `TroupeError` by the decoder. It is not an Error, so that throwing it is cheap.
 */

export class Malformed {
  /** What the decoder found, as a noun phrase. */
  readonly what: string;

  constructor(what: string) {
    this.what = what;
  }
}
