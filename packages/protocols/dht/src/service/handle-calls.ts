/** The calls of one handle over its owner's connection: whether the handle is open, and `timeout` and `signal`. */
import { checkRequestOptions, type Lifetime, type RequestOptions } from '@troupe/service-kit';
import { CallRecord, limitStoreCall } from '@troupe/service-kit/internal';
import type { DhtConnection } from './connection.ts';
import { handleClosed, notRunning } from './errors.ts';

/** A call in progress. Its work sets `mayHaveEffect` before it starts a change. */
export class Call extends CallRecord {
  /** Whether the caller has stopped waiting, or the handle has closed. The work must then start nothing new. */
  declare isAbandoned: () => boolean;

  constructor({ timeout = Infinity, signal }: RequestOptions, isClosed: () => boolean) {
    super(timeout, signal, true);
    this.isAbandoned = isClosed;
  }
}

/** Applies a handle's life cycle, and the options of a call, to the work of that call. */
export class HandleCalls {
  readonly lifetime: Lifetime;
  readonly connection: DhtConnection;
  /** Whether the handle has closed. */
  readonly isClosed = (): boolean => this.lifetime.isClosed;
  #hasStoreStopped = false;

  constructor(lifetime: Lifetime, connection: DhtConnection) {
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
    const call = new Call(options, this.isClosed);
    if (call.timeout === Infinity && call.signal === undefined) return work(call);
    call.isAbandoned = () => call.isSettled || this.isClosed();
    return limitStoreCall(this.lifetime, 'TROUPE_DHT_ABANDONED', what, call, work);
  }
}
