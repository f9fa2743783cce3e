/** Applies a handle's life cycle, and `timeout` and `signal`, to its calls. */
import { dhtError } from '@troupe/dht/connection';
import {
  checkRequestOptions,
  type GiveUpReason,
  type Lifetime,
  type RequestOptions,
  withinLimits,
} from '@troupe/service-kit';
import { type CacheClient, notRunning } from './client.ts';

/** A call in progress. */
export interface Call {
  /** Whether the caller has stopped waiting. Its commands that have not been sent are then dropped. */
  isAbandoned: boolean;
  /** The number of changes that may have begun. Unless it is 0, a timeout or cancellation has an unknown outcome. */
  effects: number;
}

export const newCall = (): Call => ({ isAbandoned: false, effects: 0 });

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
    const call = newCall();
    if (timeout === Infinity && signal === undefined) return work(call);
    const { host, name: store } = this.lifetime;
    const abandon = (reason: GiveUpReason): Error => {
      call.isAbandoned = true;
      const why = reason === 'cancelled' ? 'the signal aborted' : `${timeout} ms have passed`;
      const effect = call.effects > 0 ? 'The change may still take effect' : 'It had no effect';
      const message = `Stopped waiting for ${what} of '${store}' because ${why}. ${effect}.`;
      const kind = call.effects > 0 ? 'outcome-unknown' : reason;
      return dhtError('TROUPE_DHT_ABANDONED', message, { store }, signal?.reason, kind);
    };
    return withinLimits(host, timeout, signal, () => work(call), abandon);
  }
}
