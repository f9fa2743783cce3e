/** The argument of a consumer's handler. */

import type { Revocable } from '@troupe/entity/extension';

/** A message, as a consumer's handler gets it. */
export interface Message<T> {
  /** The id that `enqueue` or `publish` returned. It is the same in every delivery, so use it as an idempotency key. */
  readonly id: number;
  /** A copy of the payload. */
  readonly payload: T;
  /** The message's ordering key, if it has one. */
  readonly orderingKey: string | undefined;
  /** One more than the number of failed attempts. A crash or a stop does not raise it. */
  readonly attempt: number;
  /** When the message was stored, in milliseconds since the Unix epoch. */
  readonly enqueuedAt: number;
  /** Aborts when the handler is abandoned: at the queue's `timeout`, or when its consumer closes or loses its lease. */
  readonly signal: AbortSignal;
}

/** A class, so that the signal is created only for a handler that reads it. */
export class Delivery<T> implements Message<T> {
  readonly id: number;
  readonly payload: T;
  readonly orderingKey: string | undefined;
  readonly attempt: number;
  readonly enqueuedAt: number;
  readonly #code: Revocable;

  constructor(code: Revocable, id: number, payload: T, key: string | undefined, attempt: number, enqueuedAt: number) {
    this.#code = code;
    this.id = id;
    this.payload = payload;
    this.orderingKey = key;
    this.attempt = attempt;
    this.enqueuedAt = enqueuedAt;
  }

  get signal(): AbortSignal {
    return this.#code.signal;
  }
}
