/** The updates of one connection. Each stream waits until its update has been taken, so a slow reader costs one per stream. */

import type { ClientHost } from '@troupe/service-kit';
import { HEARTBEAT, type Update } from '../contract.ts';
import type { Format } from './formats.ts';
import { type Batch, Link, type LinkSource } from './link.ts';

export class Feed implements LinkSource {
  readonly link: Link;
  readonly #host: ClientHost;
  readonly #format: Format;
  #waiting: Update[] = [];
  #taken = Promise.withResolvers<void>();
  #wake: (() => void) | undefined = undefined;
  /** The controller of each stream that has not ended, by its index. */
  readonly #open = new Map<number, AbortController>();

  constructor(host: ClientHost, format: Format, stallTimeout: number) {
    this.#host = host;
    this.#format = format;
    this.link = new Link(host, this, stallTimeout);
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

  /** Releases all streams, because the reader has left. */
  close(): void {
    for (const controller of this.#open.values()) controller.abort();
    this.#open.clear();
    this.#waiting = [];
    this.#taken.resolve();
    this.#wake?.();
  }

  read(deliver: (batch: Promise<Batch | undefined>) => void): void {
    deliver(this.#take());
  }

  async #take(): Promise<Batch | undefined> {
    if (this.#open.size > 0 && this.#waiting.length === 0) {
      const { promise, resolve } = Promise.withResolvers<void>();
      const cancelHeartbeat = this.#host.after(HEARTBEAT, (this.#wake = resolve));
      await promise;
      cancelHeartbeat();
    }
    if (this.#open.size === 0 && this.#waiting.length === 0) return undefined;
    this.#taken.resolve();
    this.#taken = Promise.withResolvers();
    return [this.#format.events(this.#waiting.splice(0)), false];
  }
}
