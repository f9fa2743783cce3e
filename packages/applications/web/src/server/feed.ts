/** The events of one plain stream. Its source waits until an item has been taken, so a slow reader costs one item. */

import type { ClientHost } from '@troupe/service-kit';
import { HEARTBEAT, type Item } from '../contract.ts';
import { eventOf } from './formats.ts';
import { type Batch, Link, type LinkSource } from './link.ts';

export class Feed implements LinkSource {
  readonly link: Link;
  readonly #host: ClientHost;
  readonly #controller = new AbortController();
  #waiting: Item[] = [];
  #taken = Promise.withResolvers<void>();
  #wake: (() => void) | undefined = undefined;

  constructor(host: ClientHost, stallTimeout: number) {
    this.#host = host;
    this.link = new Link(host, this, stallTimeout);
  }

  /** Aborts when the stream ends. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  /** Resolves when the item has been taken. */
  async push(item: Item): Promise<void> {
    if (this.signal.aborted) return;
    this.#waiting.push(item);
    this.#wake?.();
    await this.#taken.promise;
  }

  /** Ends the stream. Without a last item, the reader has left. */
  close(last?: Item): void {
    if (last === undefined) this.#waiting = [];
    else if (!this.signal.aborted) this.#waiting.push(last);
    this.#controller.abort();
    this.#taken.resolve();
    this.#wake?.();
  }

  read(deliver: (batch: Promise<Batch | undefined>) => void): void {
    deliver(this.#take());
  }

  async #take(): Promise<Batch | undefined> {
    if (!this.signal.aborted && this.#waiting.length === 0) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const cancelHeartbeat = this.#host.after(HEARTBEAT, (this.#wake = resolve));
      await promise;
      cancelHeartbeat();
    }
    if (this.signal.aborted && this.#waiting.length === 0) return undefined;
    this.#taken.resolve();
    this.#taken = Promise.withResolvers();
    return [this.#waiting.splice(0).map(eventOf).join('') || eventOf({}), false];
  }
}
