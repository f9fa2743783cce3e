/** Applies a handle's life cycle, and `timeout` and `signal`, to its calls. */
import { dhtError } from '@troupe/dht/connection';
import { checkRequestOptions, type Lifetime, type RequestOptions } from '@troupe/service-kit';
import { CallRecord, limitStoreCall } from '@troupe/service-kit/internal';
import { type CacheClient, notRunning } from './client.ts';

/** A call in progress. Only its writes count as attempts. Once it has settled, its unsent commands are dropped. */
export type Call = CallRecord;

export const newCall = (timeout = Infinity, signal?: AbortSignal): Call => new CallRecord(timeout, signal, true);

export class Calls {
  readonly lifetime: Lifetime;
  #hasCacheStopped = false;

  constructor(lifetime: Lifetime, client: CacheClient) {
    this.lifetime = lifetime;
    const stopListening = client.lifetime.onClose(() => {
      this.#hasCacheStopped = !lifetime.isClosed && !lifetime.host.isEnded;
      lifetime.close().catch(() => {});
    });
    lifetime.onClose(stopListening);
  }

  /** @throws TROUPE_DHT_NOT_RUNNING, with the kind 'closed' or 'not-running' */
  mustBeOpen(): void {
    const { isClosed, name } = this.lifetime;
    if (!isClosed) return;
    if (this.#hasCacheStopped) throw notRunning(name);
    const message = `This handle to cache '${name}' is closed. Call attach for a new one.`;
    throw dhtError('TROUPE_DHT_NOT_RUNNING', message, { store: name }, undefined, 'closed');
  }

  /**
   * Validates the options, and stops waiting for `work` when the timeout expires or the signal aborts.
   *
   * @param others the names of further options that the call accepts
   * @throws TROUPE_OPTION_INVALID, TROUPE_DHT_NOT_RUNNING; (rejects) TROUPE_DHT_ABANDONED
   */
  limited<T>(
    what: string,
    options: RequestOptions,
    work: (call: Call) => Promise<T>,
    others?: readonly string[],
  ): Promise<T> {
    checkRequestOptions(what, options, others);
    this.mustBeOpen();
    const { timeout = Infinity, signal } = options;
    const call = newCall(timeout, signal);
    const isLimited = timeout !== Infinity || signal !== undefined;
    const result = isLimited ? limitStoreCall(this.lifetime, 'TROUPE_DHT_ABANDONED', what, call, work) : work(call);
    // A hit in the near cache needs no turn of the event loop.
    const { owner } = this.lifetime.host;
    return ('cell' in owner ? owner.cell.kernel : owner.kernel).current.yielding(result);
  }
}
