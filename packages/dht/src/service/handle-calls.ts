/** The calls of one handle over its owner's connection: whether the handle is open, and `timeout` and `signal`. */
import {
  checkRequestOptions,
  type GiveUpReason,
  type Lifetime,
  type RequestOptions,
  withinLimits,
} from '@troupe/service-kit';
import type { Connection } from './connection.ts';
import { dhtError, handleClosed, notRunning } from './errors.ts';

/** A call in progress. */
export interface Call {
  /** Whether the caller has stopped waiting, or the handle has closed. The work must then start nothing new. */
  readonly isAbandoned: () => boolean;
  /** The work sets this before it starts a change. A timeout or cancellation then has an unknown outcome. */
  mayHaveEffect: boolean;
}

/** Applies a handle's life cycle, and the options of a call, to the work of that call. */
export class HandleCalls {
  readonly lifetime: Lifetime;
  readonly connection: Connection;
  /** Whether the handle has closed. */
  readonly isClosed = (): boolean => this.lifetime.isClosed;
  #hasStoreStopped = false;

  constructor(lifetime: Lifetime, connection: Connection) {
    this.lifetime = lifetime;
    this.connection = connection;
    const stopListening = connection.onClose(() => {
      this.#hasStoreStopped = !lifetime.isClosed && !lifetime.host.isEnded;
      lifetime.close().catch(() => {});
    });
    lifetime.onClose(stopListening);
  }

  /** @throws TROUPE_DHT_NOT_RUNNING, with the kind 'closed' or 'not-running' */
  mustBeOpen(): void {
    const { isClosed, name } = this.lifetime;
    if (isClosed) throw this.#hasStoreStopped ? notRunning(name) : handleClosed(name);
  }

  /**
   * Validates the options, and stops waiting for `work` when the timeout expires or the signal aborts.
   *
   * @param what the name of the call, such as `store.get`
   * @param others the names of further options that the call accepts
   * @throws TROUPE_OPTION_INVALID, TROUPE_DHT_NOT_RUNNING; (rejects) TROUPE_DHT_ABANDONED
   */
  limited<T>(
    what: string,
    options: RequestOptions,
    work: (call: Call) => Promise<T>,
    others: readonly string[] = [],
  ): Promise<T> {
    checkRequestOptions(what, options, others);
    this.mustBeOpen();
    const { timeout = Infinity, signal } = options;
    if (timeout === Infinity && signal === undefined) return work({ isAbandoned: this.isClosed, mayHaveEffect: false });
    const { host, name: store } = this.lifetime;
    let isAbandoned = false;
    const call: Call = { isAbandoned: () => isAbandoned || this.isClosed(), mayHaveEffect: false };
    const abandon = (reason: GiveUpReason): Error => {
      isAbandoned = true;
      const why = reason === 'cancelled' ? 'the signal aborted' : `${timeout} ms have passed`;
      const effect = call.mayHaveEffect ? 'The change may still take effect' : 'It had no effect';
      const message = `Stopped waiting for ${what} of '${store}' because ${why}. ${effect}.`;
      const kind = call.mayHaveEffect ? 'outcome-unknown' : reason;
      return dhtError('TROUPE_DHT_ABANDONED', message, { store }, signal?.reason, kind);
    };
    return withinLimits(host, timeout, signal, () => work(call), abandon);
  }
}
