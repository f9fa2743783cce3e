import { TroupeError } from '@troupe/protocol';

/** Time and memory limits for a search. A search that exceeds either returns the verdict `unknown`. */
export interface Budget {
  /** The time limit, which requires `now`. By default there is no limit. */
  readonly milliseconds?: number;
  /** The approximate memory limit for memoized states. @default BYTES_MAX */
  readonly bytes?: number;
  /**
   * Returns the current time in milliseconds. Required with `milliseconds`, because this package never reads a clock
   * itself.
   */
  readonly now?: () => number;
}

/** The default memory limit of a search: 1 GiB. */
export const BYTES_MAX = 1 << 30;

/** The limit that stopped a search before it reached a verdict. */
export type Exhausted = 'time' | 'memory';

/** Configurations between clock reads. Kept small because one configuration can be slow if there are many processes. */
const STEPS_PER_CLOCK_READ = 1 << 4;

/** Tracks one budget across all searches of a check. */
export class Meter {
  readonly #deadline: number;
  readonly #bytes: number;
  readonly #now: () => number;
  #steps = 0;
  #isOver = false;

  /** @throws TROUPE_CHECK_OPTIONS */
  constructor({ milliseconds, bytes = BYTES_MAX, now }: Budget) {
    if (milliseconds !== undefined && !(milliseconds >= 0)) throw wrong('milliseconds to be at least 0', milliseconds);
    if (!(bytes > 0)) throw wrong('bytes to be greater than 0', bytes);
    if (milliseconds !== undefined && now === undefined) throw wrong('a now() function when milliseconds is set', now);
    this.#now = milliseconds === undefined || now === undefined ? () => 0 : now;
    this.#deadline = milliseconds === undefined ? 1 : this.#now() + milliseconds;
    this.#bytes = bytes;
  }

  /** Call once per configuration with the memory in use. Returns the limit that was exceeded, if any. */
  spend(bytes: number): Exhausted | undefined {
    if (bytes > this.#bytes) return 'memory';
    if (this.#steps++ % STEPS_PER_CLOCK_READ === 0) this.#isOver ||= this.#now() >= this.#deadline;
    return this.#isOver ? 'time' : undefined;
  }
}

function wrong(expected: string, got: unknown): TroupeError {
  return new TroupeError('TROUPE_CHECK_OPTIONS', `Expected ${expected}, got ${got}.`, { data: { got } });
}
