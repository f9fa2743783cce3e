/** Reads a stream of an entity, and reopens it after a move, a crash or an outage of the store. */

import { mustBeSignal } from '@troupe/actors';
import type { EntityAddress } from '@troupe/actors/host';
import { isTroupeError } from '@troupe/protocol';
import { isTransient, nextPause } from '@troupe/protocol/internal';
import { stopped } from '../errors.ts';
import { sleep } from '../waiting.ts';
import { routerFor } from './router.ts';

/** The delay before a stream is reopened, in milliseconds. It doubles with each failure. */
const RETRY = { min: 10, max: 2_000 } as const;
const DONE = { done: true, value: undefined } as const;

/** A stream that can continue where an earlier one has failed. */
export interface Resumable<Message, T> {
  open(): AsyncIterator<Message>;
  /** Records the progress for the next `open`, and returns the values for the reader. */
  accept(message: Message): readonly T[];
}

/** Unlike an async generator, it can be closed while a read is waiting. */
export class Follower<Message, T> implements AsyncIterableIterator<T>, AsyncDisposable {
  readonly #target: EntityAddress;
  readonly #source: Resumable<Message, T>;
  readonly #signal: AbortSignal | undefined;
  readonly #values = this.#read();
  readonly #waiting = new Set<PromiseWithResolvers<IteratorResult<T>>>();
  #stream: AsyncIterator<Message> | undefined = undefined;
  #end: typeof DONE | { readonly error: unknown } | undefined = undefined;
  readonly #abort = (): void => this.#close({ error: this.#signal?.reason });
  readonly #stop = (): void => this.#close({ error: stopped() });

  constructor(target: EntityAddress, source: Resumable<Message, T>, signal: AbortSignal | undefined) {
    mustBeSignal(signal);
    this.#target = target;
    this.#source = source;
    this.#signal = signal;
  }

  next(): Promise<IteratorResult<T>> {
    const read = Promise.withResolvers<IteratorResult<T>>();
    this.#waiting.add(read);
    if (this.#end !== undefined) this.#close(this.#end);
    else
      this.#values.next().then(
        (result) => (result.done ? this.#close(DONE) : this.#waiting.delete(read) && read.resolve(result)),
        (error: unknown) => this.#close({ error }),
      );
    return read.promise;
  }

  async return(): Promise<IteratorResult<T>> {
    this.#close(DONE);
    return DONE;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#close(DONE);
  }

  get #readers(): Set<() => void> | undefined {
    return routerFor(this.#target.kernel, this.#target.definition.name).readers;
  }

  #close(reason: typeof DONE | { readonly error: unknown }): void {
    const end = (this.#end ??= reason);
    this.#signal?.removeEventListener('abort', this.#abort);
    this.#readers?.delete(this.#stop);
    void this.#stream?.return?.();
    for (const { resolve, reject } of this.#waiting)
      if ('error' in end) reject(end.error);
      else resolve(end);
    this.#waiting.clear();
  }

  async *#read(): AsyncGenerator<T> {
    const { kernel, definition, key } = this.#target;
    this.#signal?.throwIfAborted();
    this.#signal?.addEventListener('abort', this.#abort);
    this.#readers?.add(this.#stop);
    for (let delay = 0; this.#end === undefined; await sleep(kernel, delay)) {
      try {
        const stream = (this.#stream = this.#source.open());
        for (let read = await stream.next(); !read.done; read = await stream.next()) {
          delay = 0;
          yield* this.#source.accept(read.value);
        }
        return;
      } catch (err) {
        if (!mayReopen(err)) throw err;
        // Opening a stream waits for the new owner, so a move needs no backoff.
        const next = nextPause(RETRY, isTroupeError(err, 'TROUPE_ENTITY_MOVED') ? 0 : delay);
        if (next === RETRY.max && delay < next)
          kernel.host.log.warn({ entity: definition.name, key, err }, 'cannot follow an entity; retrying');
        delay = next;
      }
    }
  }
}

/** During a deployment, the entity can be on a process whose definition does not have the stream yet. */
const mayReopen = (error: unknown): boolean => isTransient(error) || isTroupeError(error, 'TROUPE_UNKNOWN_HANDLER');
