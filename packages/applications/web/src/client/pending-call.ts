import type { Failure, Target } from '../contract.ts';
import { GatewayError } from './gateway-error.ts';
import { type CallOptions, checkedTimeout } from './options.ts';
import { type RequestFailure, randomId, unanswered, unreachable, unsendable } from './transport.ts';

const CANCELLED: Failure = { code: 'TROUPE_WEB_CANCELLED', kind: 'cancelled', message: 'The call was cancelled.' };

/** A call, until it has an answer, times out or is cancelled. */
export class PendingCall {
  /** Its input is as `encodeInput` returns it. */
  readonly request: Target<string> & { readonly verb: 'ask'; readonly requestId: string };
  readonly result: Promise<unknown>;
  /** Whether an attempt that is over may have taken effect. */
  isRepeat = false;
  /** Whether the current attempt may have reached the gateway. */
  isSent = false;
  isSettled = false;
  lastFailure: RequestFailure | undefined = undefined;
  onSettled: (() => void) | undefined = undefined;
  readonly #timeout: number;
  readonly #deadline: number;
  #settle: (reply: unknown, error?: GatewayError) => void = () => {};

  /** @throws TROUPE_OPTION_INVALID, TROUPE_WEB_CANCELLED */
  constructor(target: Target<string>, { signal, requestId = randomId(), timeout }: CallOptions) {
    if (signal?.aborted) throw new GatewayError({ ...CANCELLED, cause: signal.reason });
    // The gateway would reject the whole frame, with the other calls in it.
    if (typeof requestId !== 'string') throw new GatewayError(unsendable('request id', 'It is not a string.'));
    this.request = { ...target, verb: 'ask', requestId };
    this.#timeout = checkedTimeout(timeout);
    this.#deadline = Date.now() + this.#timeout;
    const timer = setTimeout(() => this.expire(), this.#timeout);
    const cancel = (): void => this.reject({ ...CANCELLED, cause: signal?.reason });
    signal?.addEventListener('abort', cancel);
    this.result = new Promise((resolve, reject) => {
      this.#settle = (reply, error) => {
        if (this.isSettled) return;
        this.isSettled = true;
        clearTimeout(timer);
        signal?.removeEventListener('abort', cancel);
        if (error === undefined) resolve(reply);
        else reject(error);
        this.onSettled?.();
      };
    });
  }

  /** In milliseconds. Timers stop while a laptop sleeps, and the request id may expire meanwhile. */
  get timeLeft(): number {
    return Math.ceil(Math.min(this.#deadline - Date.now(), this.#timeout));
  }

  resolve(reply: unknown): void {
    this.#settle(reply);
  }

  reject(failure: RequestFailure): void {
    const isUnknown = this.isRepeat || this.isSent || failure.kind === 'outcome-unknown';
    const data = { ...failure.data, requestId: this.request.requestId };
    this.#settle(undefined, new GatewayError(isUnknown ? { ...failure, kind: 'outcome-unknown', data } : failure));
  }

  expire(): void {
    const { isSent, isRepeat, lastFailure = unreachable() } = this;
    // The failure may have been that of a frame without this call.
    this.reject(
      isSent ? unanswered() : lastFailure.kind === 'outcome-unknown' && !isRepeat ? unreachable() : lastFailure,
    );
  }
}
