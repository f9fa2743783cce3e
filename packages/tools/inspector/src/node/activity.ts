/** Measures each actor's messages per second, but only while a page asks for them. */

import type { BareKernel, Cell, Timer } from '@troupe/actors/host';

/** In milliseconds: the shortest measurement, and how long counting continues after the last request. */
const WINDOW_MIN = 250;
const LEASE = 6_000;
/** The actors that are counted in one measurement. Others have the rate 0, and a busy actor is rarely among them. */
const ACTORS_MAX = 50_000;

export class Activity {
  readonly #kernel: BareKernel;
  #counts = new Map<Cell, number>();
  #since = 0;
  #last = { counts: new Map<Cell, number>(), seconds: 1 };
  #lease: Timer | undefined;

  constructor(kernel: BareKernel) {
    this.#kernel = kernel;
  }

  rateOf(cell: Cell): number {
    return (this.#last.counts.get(cell) ?? 0) / this.#last.seconds;
  }

  /** Updates the rates. The first call waits for a measurement. */
  async measure(): Promise<void> {
    const { timers, host, dispatcher } = this.#kernel;
    timers.cancel(this.#lease);
    this.#lease = timers.after(LEASE, () => this.#stop());
    const isFirst = dispatcher.onBatch === undefined;
    if (isFirst) {
      this.#since = host.clock.now();
      dispatcher.onBatch = (cell, messages) => {
        const count = this.#counts.get(cell);
        if (count !== undefined || this.#counts.size < ACTORS_MAX) this.#counts.set(cell, (count ?? 0) + messages);
      };
      await new Promise<void>((resolve) => timers.after(WINDOW_MIN, resolve));
    }
    const now = host.clock.now();
    if (now - this.#since < WINDOW_MIN) return;
    this.#last = { counts: this.#counts, seconds: (now - this.#since) / 1_000 };
    this.#counts = new Map();
    this.#since = now;
  }

  #stop(): void {
    this.#kernel.dispatcher.onBatch = undefined;
    this.#counts.clear();
    this.#last.counts.clear();
  }
}
