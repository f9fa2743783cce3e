/** Snowflake id generation and decoding. */
import { assertOption, TroupeError } from '@troupe/protocol';
import { shown } from './errors.ts';

/** The bit widths of a Snowflake id's fields, at most 63 in total, and the epoch of its time field. */
export interface SnowflakeLayout {
  /** @default 41 */
  readonly timeBits: number;
  /** @default 10 */
  readonly machineBits: number;
  /** @default 12 */
  readonly sequenceBits: number;
  /**
   * The time that the time field counts from.
   *
   * @units milliseconds since 1970
   * @default 2020-01-01T00:00:00Z
   */
  readonly epoch: number;
}

/** Options for `Snowflake`. */
export interface SnowflakeOptions extends SnowflakeLayout {
  /** This generator's machine id. No other generator may use it at the same time. */
  readonly machine: number;
  /**
   * The largest backward clock jump that the generator waits out. A larger jump makes `take` throw.
   *
   * @units milliseconds
   * @default 10
   */
  readonly backwardMax: number;
}

/** The default values of `SnowflakeOptions`. The standard layout with an epoch of 2020 lasts until 2089. */
export const SNOWFLAKE_DEFAULTS = {
  timeBits: 41,
  machineBits: 10,
  sequenceBits: 12,
  epoch: Date.UTC(2020, 0, 1),
  backwardMax: 10,
} as const;

/** The fields of a decoded Snowflake id. */
export interface SnowflakeParts {
  /** @units milliseconds since 1970 */
  readonly time: number;
  readonly machine: number;
  readonly sequence: number;
}

/**
 * Generates Snowflake ids: integers that increase with time and need no coordination except a unique machine id. By
 * default, an id has 41 bits of milliseconds, 10 bits of machine id and 12 bits of sequence number.
 *
 * A generator's ids strictly increase. They are globally unique as long as no two generators use the same machine id at
 * the same time.
 *
 * @source Twitter's Snowflake (2010)
 * @example
 * const ids = new Snowflake({ machine: 1 });
 * const id = ids.take(Date.now());
 * if (id !== undefined) console.log(decodeSnowflake(id));
 */
export class Snowflake {
  /** The time at which to retry after `take` returned `undefined`. @units milliseconds since 1970 */
  readyAt = 0;
  readonly #options: SnowflakeOptions;
  readonly #machineShifted: number;
  readonly #sequenceEnd: number;
  readonly #timeEnd: number;
  /** If machine id and sequence fit in 32 bits, an id is written as two 32-bit words and read back as one bigint. */
  readonly #words = new Uint32Array(2);
  readonly #id = new BigUint64Array(this.#words.buffer);
  #last = Number.NEGATIVE_INFINITY;
  #sequence: number;

  /** @throws TROUPE_CORE_OPTIONS if the layout, the machine id or `backwardMax` is out of range. */
  constructor(options: Partial<SnowflakeOptions> & Pick<SnowflakeOptions, 'machine'>) {
    const all = { ...SNOWFLAKE_DEFAULTS, ...options };
    checkLayout(all);
    const machines = 2 ** all.machineBits;
    assertOption(
      Number.isSafeInteger(all.machine) && all.machine >= 0 && all.machine < machines,
      `a machine from 0 to ${machines - 1}`,
      all.machine,
    );
    assertOption(all.backwardMax >= 0, 'backwardMax to be a non-negative number of milliseconds', all.backwardMax);
    this.#options = all;
    this.#sequenceEnd = 2 ** all.sequenceBits;
    // Start with an exhausted sequence, because there is no current millisecond yet.
    this.#sequence = this.#sequenceEnd;
    this.#machineShifted = all.machine * this.#sequenceEnd;
    this.#timeEnd = 2 ** all.timeBits;
  }

  /**
   * Returns the next id, or `undefined` if the caller must wait until `readyAt`. That happens when this millisecond's
   * sequence numbers are exhausted, or when the clock has moved back slightly.
   *
   * @param now The current time in milliseconds since 1970.
   * @throws TROUPE_CLOCK_BACKWARD if the clock has moved back by more than `backwardMax`.
   * @throws TROUPE_CLOCK_RANGE if the time does not fit the layout.
   */
  take(now: number): bigint | undefined {
    const time = Math.floor(now) - this.#options.epoch;
    if (time > this.#last) {
      if (!(time >= 0 && time < this.#timeEnd)) throw this.#outOfRange(now);
      this.#last = time;
      this.#sequence = 0;
      return this.#compose();
    }
    if (time === this.#last && this.#sequence + 1 < this.#sequenceEnd) {
      this.#sequence++;
      return this.#compose();
    }
    return this.#wait(time, now);
  }

  /** Sets `readyAt`, or throws if the time is invalid or too far back. */
  #wait(time: number, now: number): undefined {
    const { epoch, backwardMax } = this.#options;
    if (!(time >= 0)) throw this.#outOfRange(now);
    const back = this.#last - time;
    if (back > backwardMax) {
      throw new TroupeError(
        'TROUPE_CLOCK_BACKWARD',
        `Cannot generate an id: the clock moved back by ${back} ms, and backwardMax is ${backwardMax} ms. Wait for the clock to catch up, or use another machine id.`,
        { data: { last: this.#last + epoch, now, backwardMax } },
      );
    }
    this.readyAt = this.#last + epoch + (this.#sequence + 1 < this.#sequenceEnd ? 0 : 1);
    return undefined;
  }

  /** Packs the time, the machine id and the sequence number into an id. */
  #compose(): bigint {
    const { machineBits, sequenceBits } = this.#options;
    const lowBits = machineBits + sequenceBits;
    // Use bigint arithmetic, because machine id and sequence together can exceed the 53 bits of a number.
    if (lowBits > 32)
      return (BigInt(this.#last) << BigInt(lowBits)) + BigInt(this.#machineShifted) + BigInt(this.#sequence);
    const low = this.#machineShifted + this.#sequence;
    const above = 2 ** (32 - lowBits);
    this.#words[LOW] = (this.#last % above) * 2 ** lowBits + low;
    this.#words[1 - LOW] = Math.floor(this.#last / above);
    return this.#id[0] as bigint;
  }

  #outOfRange(now: number): TroupeError {
    const { epoch } = this.#options;
    return new TroupeError(
      'TROUPE_CLOCK_RANGE',
      `Cannot generate an id for time ${now}: the layout covers ${epoch} to ${epoch + this.#timeEnd - 1} ms. Correct the epoch or increase timeBits.`,
      { data: { now, epoch } },
    );
  }
}

/** The index of the low 32-bit word of a 64-bit integer in this platform's byte order. */
const LOW = new Uint8Array(Uint32Array.of(1).buffer)[0] === 1 ? 0 : 1;

/**
 * Splits a Snowflake id into its time, machine id and sequence number.
 *
 * @throws TROUPE_ID_MALFORMED if `id` is not a bigint that fits the layout.
 * @throws TROUPE_CORE_OPTIONS if the layout is invalid.
 */
export function decodeSnowflake(id: bigint, layout: Partial<SnowflakeLayout> = {}): SnowflakeParts {
  const all = { ...SNOWFLAKE_DEFAULTS, ...layout };
  checkLayout(all);
  const { timeBits, machineBits, sequenceBits, epoch } = all;
  const bits = timeBits + machineBits + sequenceBits;
  if (typeof id !== 'bigint' || id < 0n || id >= 1n << BigInt(bits)) {
    throw new TroupeError('TROUPE_ID_MALFORMED', `Expected a bigint of ${bits} bits, got ${shown(id)}.`, {
      data: { bits },
    });
  }
  const part = (from: number, width: number) => Number((id >> BigInt(from)) & ((1n << BigInt(width)) - 1n));
  return {
    time: part(machineBits + sequenceBits, timeBits) + epoch,
    machine: part(sequenceBits, machineBits),
    sequence: part(0, sequenceBits),
  };
}

function checkLayout({ timeBits, machineBits, sequenceBits, epoch }: SnowflakeLayout): void {
  for (const [name, bits, most] of [
    ['timeBits', timeBits, 52],
    ['machineBits', machineBits, 31],
    ['sequenceBits', sequenceBits, 31],
  ] as const)
    assertOption(
      Number.isSafeInteger(bits) && bits >= (name === 'timeBits' ? 1 : 0) && bits <= most,
      `${name} to be an integer from ${name === 'timeBits' ? 1 : 0} to ${most}`,
      bits,
    );
  assertOption(timeBits + machineBits + sequenceBits <= 63, 'a layout of at most 63 bits', {
    timeBits,
    machineBits,
    sequenceBits,
  });
  assertOption(Number.isSafeInteger(epoch) && epoch >= 0, 'an epoch in milliseconds since 1970', epoch);
}
