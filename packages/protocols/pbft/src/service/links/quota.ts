/** The share of this process that one peer may use. All connections from a roster entry share one quota. */

/** Frames are dropped while this much waits for a peer to read it. PBFT retransmits what is still needed. */
export const UNSENT_BYTES_MAX: number = 32 << 20;
/** How much of a peer's input is handled before other peers and timers get their turn. */
export const SLICE = { frames: 64, bytes: 1 << 20 } as const;

export class Quota {
  /** The bytes that have been queued for the peer, and that the operating system has not accepted yet. */
  unsentBytes = 0;
  readonly #whenHandled: () => Promise<unknown>;
  #frames = 0;
  #bytes = 0;
  #waiting: (() => void)[] = [];

  /** @param whenHandled resolves in a later turn, when all input so far has been handled. It must not reject. */
  constructor(whenHandled: () => Promise<unknown>) {
    this.#whenHandled = whenHandled;
  }

  get mayReceive(): boolean {
    return this.#frames < SLICE.frames && this.#bytes < SLICE.bytes;
  }

  countReceived(bytes: number): void {
    this.#frames++;
    this.#bytes += bytes;
  }

  /** Calls `resume` in a later slice. The peer's connections take turns. */
  waitForSlice(resume: () => void): void {
    if (this.#waiting.push(resume) === 1) void this.#runSlices();
  }

  async #runSlices(): Promise<void> {
    while (this.#waiting.length > 0) {
      await this.#whenHandled();
      this.#frames = this.#bytes = 0;
      // A connection leaves the queue only after its turn, so that `waitForSlice` starts no second loop.
      for (; this.mayReceive && this.#waiting.length > 0; this.#waiting.shift()) this.#waiting[0]?.();
    }
  }
}
