/**
 * The number of messages that the producer of `counting` and `fork-join` sends before it yields to the counters. Erlang
 * preempts its producer, but single-threaded JavaScript subjects must yield explicitly.
 */
export const SLICE = 1_024;

export class Burst {
  readonly counters: number;
  readonly each: number;
  #sent = 0;

  constructor(total: number, counters: number) {
    this.counters = counters;
    this.each = Math.ceil(total / counters);
  }

  get total(): number {
    return this.each * this.counters;
  }

  /** Sends the next slice round-robin to the counters. Returns true if messages remain. */
  slice(send: (counter: number, n: number) => void): boolean {
    const until = Math.min(this.each, this.#sent + Math.ceil(SLICE / this.counters));
    for (let n = this.#sent; n < until; n++) {
      for (let counter = 0; counter < this.counters; counter++) send(counter, n);
    }
    this.#sent = until;
    return until < this.each;
  }
}
