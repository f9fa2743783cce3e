/** Limits and progress reporting for shrinking. */
export interface ShrinkOptions {
  /** The maximum number of runs. */
  readonly triesMax?: number;
  /** The time limit, in milliseconds. */
  readonly milliseconds?: number;
  /** Called a few times per second with the number of runs so far and the number of events remaining. */
  readonly onProgress?: (tries: number, events: number) => void;
}

const SHRINK_DEFAULTS = { triesMax: 5_000, milliseconds: 60_000 } as const satisfies ShrinkOptions;

const PROGRESS_MILLISECONDS = 250;

export class ShrinkBudget {
  /** The number of runs so far. */
  tries = 0;
  readonly #options: ShrinkOptions & Required<Omit<ShrinkOptions, 'onProgress'>>;
  readonly #begun = performance.now();
  #reportedAt = this.#begun;

  constructor(options: ShrinkOptions = {}) {
    this.#options = { ...SHRINK_DEFAULTS, ...options };
  }

  get isSpent(): boolean {
    return this.isSpentBy(1);
  }

  /** Returns whether the fraction `part` of either the run limit or the time limit has been used. */
  isSpentBy(part: number): boolean {
    const { triesMax, milliseconds } = this.#options;
    return this.tries >= part * triesMax || performance.now() - this.#begun >= part * milliseconds;
  }

  /** Counts one run. `events` is the current size of the failure. */
  spend(events: number): void {
    this.tries++;
    const now = performance.now();
    if (now - this.#reportedAt < PROGRESS_MILLISECONDS) return;
    this.#reportedAt = now;
    this.#options.onProgress?.(this.tries, events);
  }
}
