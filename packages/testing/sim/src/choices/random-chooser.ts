/**
 * Generates choices from a seed. A seed gives the same choices on every machine and in every version of this package.
 *
 * @paper The generator is sfc32, from Doty-Humphrey's PractRand.
 */
import { assertOption } from '@troupe/protocol';
import type { Chooser } from './chooser.ts';

/** The exclusive upper bound for seeds. */
export const SEEDS_MAX = 2 ** 32;
/** How many initial outputs are discarded because they correlate with the seed. */
const WARM_UP = 12;

/** A chooser that makes uniform pseudorandom choices. The same seed always gives the same choices. */
export class RandomChooser implements Chooser {
  #a: number;
  #b = 0x9e3779b9 | 0;
  #c = 0x243f6a88 | 0;
  #counter = 1;

  /**
   * @param seed An integer from 0 to 2^32 - 1.
   * @throws TROUPE_CORE_OPTIONS if the seed is out of range.
   */
  constructor(seed: number) {
    assertOption(
      Number.isSafeInteger(seed) && seed >= 0 && seed < SEEDS_MAX,
      `seed to be an integer from 0 to ${SEEDS_MAX - 1}`,
      seed,
    );
    this.#a = seed | 0;
    for (let round = 0; round < WARM_UP; round++) this.#word();
  }

  choose(_label: string, n: number): number {
    // Scaling by multiplication has a bias of less than n in 2^32.
    return n === 1 ? 0 : Math.floor((this.#word() * n) / SEEDS_MAX);
  }

  begin(): boolean {
    return true;
  }

  #word(): number {
    const word = (((this.#a + this.#b) | 0) + this.#counter) | 0;
    this.#counter = (this.#counter + 1) | 0;
    this.#a = this.#b ^ (this.#b >>> 9);
    this.#b = (this.#c + (this.#c << 3)) | 0;
    this.#c = (((this.#c << 21) | (this.#c >>> 11)) + word) | 0;
    return word >>> 0;
  }
}
