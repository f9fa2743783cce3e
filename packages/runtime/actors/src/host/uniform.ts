/** Unbiased random integers by rejection sampling. */

import type { Choose } from './host.ts';

const WORDS = 2 ** 32;

/**
 * Creates a `Choose` function without modulo bias.
 *
 * @param word Returns a random integer in [0, 2^32).
 */
export function uniform(word: () => number): Choose {
  return (_label, n) => {
    if (!Number.isInteger(n) || n < 1 || n > WORDS)
      throw new RangeError(`Expected n to be an integer from 1 to 2^32, got ${n}.`);
    const limit = WORDS - (WORDS % n);
    for (;;) {
      const drawn = word();
      if (drawn < limit) return drawn % n;
    }
  };
}
