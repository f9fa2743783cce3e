/** The updates of one connection. Each stream waits until its update has been taken, so a slow reader costs one per stream. */

import type { ClientHost } from '@troupe/service-kit';
import { HEARTBEAT, type Update } from '../contract.ts';

/** The stall timeout of a gateway that has closed, in milliseconds. */
const CLOSING_STALL = 1_000;

export class Feed {
  /** Closes the connection of a reader that has stalled. */
  onStall: (() => void) | undefined = undefined;
  readonly #host: ClientHost;
  #stallTimeout: number;
  /** When the reader was handed a batch, until it asks for the next. */
  #busySince: number | undefined = undefined;
  #waiting: Update[] = [];
  #taken = Promise.withResolvers<void>();
  #wake: (() => void) | undefined = undefined;
  /** The controller of each stream that has not ended, by its index. */
  readonly #open = new Map<number, AbortController>();
  #cancelTimer: () => void = () => {};

  constructor(host: ClientHost, stallTimeout: number) {
    this.#host = host;
    this.#stallTimeout = stallTimeout;
    this.#watchForStall();
  }

  /** Adds a stream, and returns a signal that aborts when it ends. */
  add(index: number): AbortSignal {
    const controller = new AbortController();
    this.#open.set(index, controller);
    return controller.signal;
  }

  /** Resolves when the update has been taken. */
  async push(update: Update): Promise<void> {
    const controller = this.#open.get(update.index);
    if (controller === undefined) return;
    this.#waiting.push(update);
    this.#wake?.();
    if (update.error === undefined && !update.isDone) return await this.#taken.promise;
    this.#open.delete(update.index);
    controller.abort();
  }

  /** Ends all open streams with an error. */
  fail(error: NonNullable<Update['error']>): void {
    for (const index of this.#open.keys()) void this.push({ index, error });
    this.#taken.resolve();
  }

  /** Keeps a stalled reader from delaying the server's shutdown. */
  shortenStallTimeout(): void {
    this.#stallTimeout = Math.min(this.#stallTimeout, CLOSING_STALL);
    if (this.#busySince === undefined) return;
    // A timer would not fire once the system has stopped.
    if (this.#host.now() - this.#busySince >= this.#stallTimeout) this.#cut();
    else this.#watchForStall();
  }

  /** Releases all streams, because the reader has left. */
  close(): void {
    for (const controller of this.#open.values()) controller.abort();
    this.#open.clear();
    this.#waiting = [];
    this.#cancelTimer();
    this.#taken.resolve();
    this.#wake?.();
  }

  async *batches(): AsyncGenerator<readonly Update[]> {
    while (this.#open.size > 0 || this.#waiting.length > 0) {
      this.#cancelTimer();
      if (this.#waiting.length === 0)
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
          this.#cancelTimer = this.#host.after(HEARTBEAT, resolve);
        });
      if (this.#open.size === 0 && this.#waiting.length === 0) return;
      this.#taken.resolve();
      this.#taken = Promise.withResolvers();
      this.#watchForStall();
      this.#busySince = this.#host.now();
      yield this.#waiting.splice(0);
      this.#busySince = undefined;
    }
  }

  #watchForStall(): void {
    this.#cancelTimer();
    this.#cancelTimer = this.#host.after(this.#stallTimeout, () => this.#cut());
  }

  #cut(): void {
    this.close();
    this.onStall?.();
  }
}
