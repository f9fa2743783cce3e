/** A FIFO mutex that lets one of several live jobs run at a time. */
export class Turns {
  /** The jobs that have ended a turn in the middle of their warm-up. */
  readonly warming: Set<object> = new Set();
  #last: Promise<void> = Promise.resolve();

  /** Waits for a turn, and returns a function that ends it. */
  async take(): Promise<() => void> {
    const before = this.#last;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#last = promise;
    await before;
    return resolve;
  }
}
