/**
 * Passes one session's operations on one key to their service, in order, and retries its calls.
 *
 * An operation starts when the one before it has been sent, without waiting for an answer. A call that is lost must then
 * not be overtaken before its retry. So each call that can change an entity names the one before it, and the entity
 * bounces it unless that has been applied. A bounced call is sent again when the earlier ones have their answers.
 *
 * A service does not remember a call that has failed. Later operations therefore wait until the client has the failure:
 * 1. Call A is rejected, and call B applies.
 * 2. The session is lost with both answers, and the client sends both calls to a new one.
 * 3. A runs again, and now applies after B.
 */

import { isTroupeError } from '@troupe/protocol';
import { nextPause } from '@troupe/protocol/internal';
import type { ClientHost } from '@troupe/service-kit';
import type { Failure, Item } from '../contract.ts';
import type { Admitted, CallRoute } from '../routes/route.ts';
import type { Calls } from '../server/calls.ts';
import { failureOf } from '../server/failures.ts';
import { pause, RETRY } from '../server/source.ts';

/** Retries stop this many milliseconds before the client's timeout, so that it learns the cause. */
const DEADLINE_MARGIN = 250;

export interface Call {
  readonly route: CallRoute;
  readonly label: string;
  readonly admitted: Admitted;
  readonly requestId: string;
  readonly deadline: number;
  /** Prevents further attempts. */
  readonly signal: AbortSignal;
  readonly onSent: () => void;
  /** Receives undefined if the signal has aborted first. Returns a promise if later calls must wait for the client. */
  readonly onAnswer: (answer: Item | undefined) => Promise<void> | undefined;
}

interface Write {
  readonly id: readonly [handler: string, requestId: string];
  /** Resolves when this call and all earlier ones will not be sent again. */
  readonly finished: Promise<void>;
  isRetrying: boolean;
}

export class Lane {
  /** The operations that have not finished, or whose answers must still be confirmed. */
  size = 0;
  readonly #host: ClientHost;
  readonly #calls: Calls;
  #lastSent: Promise<void> | undefined = undefined;
  /** The last call that can change the entity, until it has finished. */
  #lastWrite: Write | undefined = undefined;

  constructor(host: ClientHost, calls: Calls) {
    this.#calls = calls;
    this.#host = host;
  }

  /**
   * Runs `work` when the earlier operations have been sent. Later ones wait until it calls `onSent` or ends, and then
   * for a promise that it has passed to `onSent`.
   */
  async run<T>(work: (onSent: (until?: Promise<void>) => void) => Promise<T>): Promise<T> {
    const earlier = this.#lastSent;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#lastSent = promise;
    await earlier;
    if (this.#lastWrite?.isRetrying) await this.#lastWrite.finished;
    try {
      return await work(resolve);
    } finally {
      resolve();
    }
  }

  /** Call it within `run`. */
  async call(call: Call): Promise<void> {
    const earlier = this.#lastWrite;
    const { writer } = call.route;
    if (writer === undefined) return void call.onAnswer(await this.#retry(call, earlier, undefined));
    const { promise: finished, resolve } = Promise.withResolvers<void>();
    const write: Write = (this.#lastWrite = { id: [writer, call.requestId], finished, isRetrying: false });
    const finish = (): void => {
      if (this.#lastWrite === write) this.#lastWrite = undefined;
      resolve();
    };
    const confirmed = call.onAnswer(await this.#retry(call, earlier, write));
    if (earlier === undefined && confirmed === undefined) finish();
    else void Promise.all([earlier?.finished, confirmed]).then(finish);
  }

  async #retry(call: Call, earlier: Write | undefined, write: Write | undefined): Promise<Item | undefined> {
    const { route, label, admitted, requestId, signal, onSent } = call;
    const host = this.#host;
    const { callTimeout } = this.#calls.limits;
    let [mayHaveEffect, timeout] = [false, callTimeout];
    for (let delay = 0; !signal.aborted; earlier = undefined) {
      let failure: Failure | undefined;
      let isSlow = false;
      try {
        const settings = { requestId, timeout, after: write && earlier?.id, onSent };
        const reply = await this.#calls.attempt(route, label, admitted, settings);
        // A read that has overtaken a write is repeated.
        if (write !== undefined || !earlier?.isRetrying) return { value: [reply], isDone: true };
      } catch (error) {
        isSlow = isTroupeError(error, 'TROUPE_ASK_TIMEOUT');
        if (!isTroupeError(error, 'TROUPE_ENTITY_OUT_OF_ORDER')) failure = failureOf(error, host.log, label);
      }
      if (failure !== undefined) {
        mayHaveEffect ||= failure.kind === 'outcome-unknown';
        delay = nextPause(RETRY, delay);
        if (!failure.isRetryable || !route.isIdempotent || host.now() + delay + DEADLINE_MARGIN > call.deadline)
          return { error: mayHaveEffect ? { ...failure, kind: 'outcome-unknown' } : failure };
      }
      // A write that has timed out may still be running, and reads do not wait for a running handler.
      if (write !== undefined && !isSlow) write.isRetrying = true;
      await Promise.all([earlier?.finished, failure && pause(host, delay, signal)]);
      // A timeout aborts the handler, which would never finish if each attempt had the same time.
      if (isSlow) timeout = Math.max(callTimeout, Math.min(2 * timeout, Math.ceil(call.deadline - host.now())));
    }
    return undefined;
  }
}
