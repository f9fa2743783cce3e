/** The reading side of an entity's stream. Each read is one request to the node that opened the stream. */

import { mustBeSignal } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import { isTroupeError } from '@troupe/protocol';
import { entityError, nameOf, stopped } from '../errors.ts';
import { type Answer, type HostRef, Outcome } from './protocol.ts';
import { type Request, routerFor } from './router.ts';

const DONE = { done: true, value: undefined } as const;

/** Reads the values of an entity's streaming handler. */
export class StreamReader implements AsyncIterableIterator<unknown>, AsyncDisposable {
  /** Called when a read has been sent. After the first, the handler starts before any later call from this thread. */
  onRead: (() => void) | undefined = undefined;
  readonly #kernel: BareKernel;
  readonly #request: Request;
  readonly #signal: AbortSignal | undefined;
  readonly #abort = (): void => void this.return();
  #opened: Promise<{ readonly host: HostRef; readonly value: unknown }> | undefined = undefined;
  #isClosed = false;
  /** Whether the reader was closed because its system is stopping. */
  #isStopped = false;
  readonly #stop = (): void => {
    this.#isStopped = true;
    void this.return();
  };

  constructor(kernel: BareKernel, request: Request, signal: AbortSignal | undefined) {
    mustBeSignal(signal);
    this.#kernel = kernel;
    this.#request = request;
    this.#signal = signal;
    signal?.addEventListener('abort', this.#abort);
  }

  async next(): Promise<IteratorResult<unknown>> {
    this.#throwIfInterrupted();
    if (this.#isClosed) return DONE;
    try {
      const result = await this.#read();
      this.#throwIfInterrupted();
      return result.done || this.#isClosed ? await this.return() : result;
    } catch (error) {
      await this.return();
      throw error;
    }
  }

  async return(): Promise<IteratorResult<unknown>> {
    if (this.#isClosed) return DONE;
    this.#isClosed = true;
    this.#signal?.removeEventListener('abort', this.#abort);
    routerFor(this.#kernel, this.#request.type).readers?.delete(this.#stop);
    // If this message is lost, the host closes the stream when it has not been read for a while.
    void this.#opened?.then(({ host, value }) => this.#detached(() => host.ask.close(value as number))).catch(() => {});
    return DONE;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  #throwIfInterrupted(): void {
    this.#signal?.throwIfAborted();
    if (this.#isStopped) throw stopped();
  }

  async #read(): Promise<IteratorResult<unknown>> {
    const router = routerFor(this.#kernel, this.#request.type);
    if (router.readers === undefined) throw stopped();
    router.readers.add(this.#stop);
    const { host, value: id } = await (this.#opened ??= router.call(this.#request));
    const reading = this.#detached(() => host.ask.next(id as number, { timeout: Number.POSITIVE_INFINITY }));
    this.onRead?.();
    const [outcome, value] = await reading.catch((error: unknown): Answer => {
      if (isTroupeError(error, 'TROUPE_NODE_DOWN') || isTroupeError(error, 'TROUPE_DEAD_REF')) return [Outcome.Moved];
      throw error;
    });
    if (outcome === Outcome.Value) return value as IteratorResult<unknown>;
    if (outcome === Outcome.Error) {
      if (!isTroupeError(value)) this.#kernel.current.received.addExpected(value);
      throw value;
    }
    if (this.#isClosed) return DONE;
    const { type, key } = this.#request;
    throw entityError(
      'TROUPE_ENTITY_MOVED',
      `The stream of ${nameOf(type, key)} ended because the entity moved or stopped. Open it again.`,
      { type, key },
    );
  }

  #detached<T>(send: () => T): T {
    return this.#kernel.current.as(undefined, send);
  }
}
