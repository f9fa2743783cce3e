import { type Logger, System } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import { unbindHandle } from './bound-handles.ts';
import type { Cancel, ClientHost } from './client-host.ts';

/** @internal The part of a host that a lifetime needs. A client of an external server has one without a system. */
export interface LifetimeHost extends Pick<ClientHost, 'isEnded' | 'onEnd'> {
  readonly log: Pick<Logger, 'warn'>;
}

const owned = new WeakSet<object>();

/** Whether a handle is a part of another, which decides when it closes. */
export const isOwned = (part: object): boolean => owned.has(part);

/**
 * The resources of one handle, from `start` or `attach` until it closes. It closes when the start fails, when the handle
 * is closed, or when the handle's owner ends.
 * @internal
 */
export class Lifetime<Host extends LifetimeHost = ClientHost> {
  readonly host: Host;
  /** The name of the service. */
  readonly name: string;
  /** Whether concurrent callers, such as entities, share the handle. Its `close` then does nothing. */
  readonly isShared: boolean;
  readonly #parts = new AsyncDisposableStack();
  readonly #listeners = new Set<() => void>();
  #isClosed = false;
  #closing: Promise<void> | undefined;

  /** @internal Use `startService` or `attachService`. */
  constructor(host: Host, name: string, isShared = false) {
    this.host = host;
    this.name = name;
    this.isShared = isShared;
    const stopListening = host.onEnd(() => void this.close().catch(() => {}));
    this.onClose(stopListening);
  }

  /** Whether closing has begun. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Calls `release` when the handle closes, and waits for it. Resources are released in reverse order. */
  defer(release: () => unknown): void {
    const run = async (): Promise<void> => void (await release());
    if (this.#isClosed) run().catch(() => {});
    else this.#parts.defer(run);
  }

  /** Disposes of an actor or an inner handle when the handle closes, unless it has already ended with the owner. */
  own<T extends AsyncDisposable>(part: T): T {
    owned.add(part);
    this.defer(async () => {
      try {
        if (!this.host.isEnded) await part[Symbol.asyncDispose]();
      } catch (error) {
        if (!isTroupeError(error, 'TROUPE_STOPPED')) throw error;
      }
    });
    return part;
  }

  /**
   * Like `own`, for the result of an inner `attach`. An actor's handles share that result, so it closes with the actor.
   * If it closes first, this handle closes too.
   */
  ownAttached<T extends AsyncDisposable & { onClose(listener: () => void): Disposable }>(this: Lifetime, handle: T): T {
    const link = handle.onClose(() => void this.close().catch(() => {}));
    this.onClose(() => link[Symbol.dispose]());
    return this.host.owner instanceof System ? this.own(handle) : unbindHandle(handle);
  }

  /** Calls `listener` as soon as closing begins, before any resource is released. */
  onClose(listener: () => void): Cancel {
    if (this.#isClosed) listener();
    else this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Waits until `begin` calls `done`, or the owner ends. After that no timer fires, so the work could never time out. */
  untilDone(begin: (done: () => void) => void): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const stopListening = this.host.onEnd(resolve);
    begin(resolve);
    return promise.finally(stopListening);
  }

  /** Releases all resources. Later calls wait for the first. */
  async close(): Promise<void> {
    if (!this.#isClosed) {
      this.#isClosed = true;
      for (const listener of this.#listeners) listener();
      this.#listeners.clear();
      this.#closing = this.#parts.disposeAsync();
    }
    await this.#closing;
  }
}
