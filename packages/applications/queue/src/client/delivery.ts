/** The argument of a consumer's handler. */

import { hash } from 'node:crypto';
import type { EntitySource } from '@troupe/actors';
import type { Revocable } from '@troupe/entity/extension';
import type { Entry } from '../data/format.ts';
import type { Subscription } from '../definition/definitions.ts';

/** The basic fields of a message. A handler gets a `DeliveredMessage`, which has all of them. */
export interface Message<T> {
  /** The id that `enqueue` or `publish` returned. It is unique within its queue or topic. */
  readonly id: number;
  /** A copy of the payload. */
  readonly payload: T;
  /** The message's ordering key, if it has one. */
  readonly orderingKey: string | undefined;
  /** One more than the number of failed attempts. A crash or a stop does not raise it. */
  readonly attempt: number;
  /** When the message was stored, in milliseconds since the Unix epoch. */
  readonly enqueuedAt: number;
  /** Aborts when the handler is abandoned: at the queue's `timeout`, by `cancel`, or when its consumer closes or loses its lease. */
  readonly signal: AbortSignal;
}

/** The argument of a handler: a `Message` with its idempotency key and access to entities. */
export interface DeliveredMessage<T> extends Message<T> {
  /**
   * A UUID for use as an idempotency key or a `requestId`. It is the same in every delivery of this message, and differs
   * between queues, subscriptions and stores. A restored backup does not issue it again. An entity keeps a `requestId`
   * that contains it until the message is completed or deleted, if this handler makes the call.
   */
  readonly uniqueId: string;
  /** Returns the ref of an entity. Its calls belong to this handler, even in a callback of a limiter that handlers share. */
  readonly entity: <R>(definition: EntitySource<R>, key: string) => R;
}

/** A class, so that the signal and the unique id are created only for a handler that reads them. */
export class Delivery<T> implements DeliveredMessage<T> {
  readonly id: number;
  readonly payload: T;
  readonly orderingKey: string | undefined;
  readonly attempt: number;
  readonly enqueuedAt: number;
  readonly #code: Revocable;
  readonly #source: Subscription<T>;
  readonly #entry: Entry;

  constructor(code: Revocable, source: Subscription<T>, entry: Entry, payload: T) {
    this.#code = code;
    this.#source = source;
    this.#entry = entry;
    this.id = entry.id;
    this.payload = payload;
    this.orderingKey = entry.key;
    this.attempt = entry.attempts + 1;
    this.enqueuedAt = entry.enqueuedAt;
  }

  get uniqueId(): string {
    return uniqueIdOf(this.#source.name, this.#entry);
  }

  get entity(): DeliveredMessage<T>['entity'] {
    return (definition, key) => this.#code.entity(definition, key);
  }

  get signal(): AbortSignal {
    return this.#code.signal;
  }
}

/** Returns a UUID of version 8, whose bits the application defines. */
export function uniqueIdOf(source: string, { id, enqueuedAt, nonce = 0 }: Entry): string {
  const digest = hash('sha256', `${source} ${id} ${enqueuedAt} ${nonce}`);
  return digest.replace(/^(.{8})(.{4})(.{3})(.{3})(.{12}).*/, '$1-$2-8$3-8$4-$5');
}
