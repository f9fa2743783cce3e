/**
 * Keeps the inspector's own messages out of a recording. Most views read a service through its handle, and a trace
 * cannot tell those messages from the application's. Such polls therefore wait while a recording is in progress.
 */

import type { BareKernel } from '@troupe/actors/host';
import { within } from './deadline.ts';

/** How long a recording waits for the polls in flight, in milliseconds. */
const DRAIN_TIMEOUT = 2_000;

export class PollGate {
  readonly #polls = new Set<Promise<unknown>>();
  readonly #recordings = new Set<Promise<unknown>>();

  get isClosed(): boolean {
    return this.#recordings.size > 0;
  }

  async poll<T>(read: () => T | Promise<T>): Promise<T> {
    while (this.isClosed) await Promise.allSettled(this.#recordings);
    return await tracked(this.#polls, Promise.try(read));
  }

  record<T>(kernel: BareKernel, record: () => Promise<T>): Promise<T> {
    const drained = within(kernel, DRAIN_TIMEOUT, 'A service', Promise.allSettled(this.#polls));
    return tracked(this.#recordings, drained.then(record, record));
  }
}

function tracked<T>(all: Set<Promise<unknown>>, work: Promise<T>): Promise<T> {
  const done = work.finally(() => all.delete(done));
  all.add(done);
  return done;
}
