/** UUID version 7 generation and decoding. */
import { assertOption, TroupeError } from '@troupe/protocol';
import { shown } from './errors.ts';

/** The fields of a decoded version 7 UUID. */
export interface UuidParts {
  /** @units milliseconds since 1970 */
  readonly time: number;
  /** The 12 bits after the version. */
  readonly counter: number;
  /** The 62 bits after the variant. */
  readonly random: bigint;
}

/** Fills an array with cryptographically secure random bytes, as `crypto.getRandomValues` does. */
export type RandomBytes = (bytes: Uint8Array<ArrayBuffer>) => void;

const TIME_END = 2 ** 48;
const COUNTER_END = 2 ** 12;
/** A new counter starts below this value, which leaves at least half of its range for increments. */
const COUNTER_START_END = 2 ** 11;
/** The number of ids for which random bytes are drawn at once. */
const POOL_IDS = 256;
const RANDOM_BYTES = 10;

const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'));

/**
 * Generates version 7 UUIDs, which consist of a time in milliseconds, a counter and 62 random bits. A generator's ids
 * strictly increase. The random bits keep generators apart, so no machine id is needed.
 *
 * The counter restarts at a random value each millisecond. If it overflows or the clock moves back, the generator
 * continues from its last time, as the standard allows. Ids can then run ahead of the clock.
 *
 * @source RFC 9562 §5.7, §6.2 method 1
 * @example
 * const ids = new UuidV7((bytes) => crypto.getRandomValues(bytes));
 * const id = ids.take(Date.now());
 */
export class UuidV7 {
  readonly #fill: RandomBytes;
  readonly #pool = new Uint8Array(POOL_IDS * RANDOM_BYTES);
  #next = POOL_IDS;
  #time = -1;
  #counter = 0;

  constructor(fill: RandomBytes) {
    assertOption(typeof fill === 'function', 'a function that fills bytes with random values', fill);
    this.#fill = fill;
  }

  /**
   * Returns the next id in the standard 36-character form.
   *
   * @param now The current time in milliseconds since 1970.
   * @throws TROUPE_CLOCK_RANGE if the time is negative or does not fit in 48 bits.
   */
  take(now: number): string {
    const at = this.#draw();
    const pool = this.#pool;
    const last = this.#time;
    const time = Math.max(Math.floor(now), this.#counter === COUNTER_END - 1 ? last + 1 : last);
    if (!(now >= 0 && time < TIME_END))
      throw new TroupeError(
        'TROUPE_CLOCK_RANGE',
        `Cannot generate a UUID for time ${now}: the 48-bit time field cannot hold it, or its last millisecond has no ids left. Check the clock.`,
        { data: { now } },
      );
    if (time > last) this.#begin(time, at);
    else this.#counter++;
    const high = Math.floor(this.#time / 2 ** 16);
    const b = (index: number) => HEX[pool[at + index] as number] as string;
    return `${hex4(high >>> 16)}${hex4(high & 0xffff)}-${hex4(this.#time % 2 ** 16)}-${hex4(0x7000 | this.#counter)}-${
      HEX[0x80 | ((pool[at + 2] as number) & 0x3f)]
    }${b(3)}-${b(4)}${b(5)}${b(6)}${b(7)}${b(8)}${b(9)}`;
  }

  #begin(time: number, at: number): void {
    this.#time = time;
    this.#counter = (((this.#pool[at] as number) << 8) | (this.#pool[at + 1] as number)) % COUNTER_START_END;
  }

  /** Returns the pool offset of the next id's random bytes, refilling the pool if needed. */
  #draw(): number {
    if (this.#next === POOL_IDS) {
      this.#fill(this.#pool);
      this.#next = 0;
    }
    return this.#next++ * RANDOM_BYTES;
  }
}

const PATTERN = /^([0-9a-f]{8})-([0-9a-f]{4})-7([0-9a-f]{3})-([89ab][0-9a-f]{3})-([0-9a-f]{12})$/i;

/**
 * Splits a version 7 UUID into its time, counter and random bits.
 *
 * @throws TROUPE_ID_MALFORMED if `id` is not a version 7 UUID.
 */
export function decodeUuidV7(id: string): UuidParts {
  const match = typeof id === 'string' ? PATTERN.exec(id) : null;
  if (match === null) {
    throw new TroupeError(
      'TROUPE_ID_MALFORMED',
      `Expected a version 7 UUID such as 019a0000-0000-7000-8000-000000000000, got ${shown(id)}.`,
      { data: {} },
    );
  }
  const [, high, low, counter, variant, rest] = match;
  return {
    time: Number.parseInt(`${high}${low}`, 16),
    counter: Number.parseInt(`${counter}`, 16),
    random: BigInt(`0x${variant}${rest}`) & ((1n << 62n) - 1n),
  };
}

const hex4 = (value: number): string => `${HEX[value >>> 8]}${HEX[value & 0xff]}`;
