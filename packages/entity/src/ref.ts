/** References to entities. */

import { mustBeObject, mustBeSignal, mustHaveOnly, optionInvalid, type Streams, type Tell } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import type { Handler } from './define-entity.ts';
import { currentGate } from './output-gate.ts';
import { type Request, Router } from './router.ts';
import { KEY_LENGTH_MAX } from './store/entity-store.ts';
import { StreamReader } from './stream-reader.ts';

/** Options of an ask. They follow the payload, so pass undefined first if the handler takes none. */
export interface EntityAskOptions {
  /** How long to wait for the reply, in milliseconds. @default the system's `askTimeout` */
  readonly timeout?: number;
  /** Ends the wait. A call that was already sent may still take effect, and its error then has the kind `outcome-unknown`. */
  readonly signal?: AbortSignal;
  /**
   * Makes the call safe to repeat. An entity saves the ids and replies of its last 64 such calls, and answers a repeated
   * one without running the handler. At most 128 characters. Beyond 256 KiB of replies, it keeps only the ids of the
   * older calls, and repeating one rejects with TROUPE_ENTITY_REPLY_DISCARDED.
   */
  readonly requestId?: string;
}

type Payload<A> = A extends readonly []
  ? [payload?: undefined, options?: EntityAskOptions]
  : A extends readonly [infer Required]
    ? [payload: Required, options?: EntityAskOptions]
    : A extends readonly [(infer Optional)?]
      ? [payload?: Optional, options?: EntityAskOptions]
      : never;

/** The type of `ref.ask`: one method for each handler that is not a stream. */
export type EntityAsk<P> = {
  readonly [K in keyof Tell<P> & keyof P]: P[K] extends (...args: infer A) => infer R
    ? (...args: Payload<A>) => Promise<Awaited<R>>
    : never;
};

/**
 * A reference to the entity with one key. It is always valid, whether or not the entity is in memory. It belongs to one
 * thread, so send the key rather than the ref. Messages from one thread to one entity keep their order.
 */
export interface EntityRef<P> {
  /** The entity's key. */
  readonly key: string;
  /**
   * Sends a message without waiting. If it cannot be handled and saved, a warning is logged.
   *
   * @throws TROUPE_VALUE_REFUSED, or TROUPE_MAILBOX_FULL if 65,536 calls from this thread are pending.
   */
  readonly tell: Tell<P>;
  /**
   * Sends a message, and resolves with the handler's return value once its changes are saved.
   *
   * @throws (rejects) The handler's error, after which nothing has changed.
   * @throws (rejects) TROUPE_ASK_TIMEOUT, TROUPE_ASK_CANCELLED, TROUPE_ENTITY_OUTCOME_UNKNOWN or
   * TROUPE_ENTITY_STORE_UNAVAILABLE. The kind is `outcome-unknown` if the change may be saved.
   */
  readonly ask: EntityAsk<P>;
  /**
   * Reads from a streaming handler. The stream ends with TROUPE_ENTITY_MOVED if the entity moves, and with
   * TROUPE_STOPPED when the reader's system begins to stop.
   */
  readonly stream: Streams<P>;
  /** Resolves when this thread has few calls pending. Await it between tells to apply backpressure. */
  room(): Promise<void>;
}

const REQUEST_ID_MAX = 128;
/** How long a tell may wait for its entity, in milliseconds. */
const TELL_TIMEOUT = 60_000;
const TARGET = Symbol('entity');

interface Target {
  readonly kernel: BareKernel;
  readonly type: string;
  readonly key: string;
}

type Send = (target: Target, kind: string, payload: unknown, options: never) => unknown;

/** Returns the function that creates the refs of one definition. */
export function refMaker(
  type: string,
  handlers: ReadonlyMap<string, Handler>,
): (kernel: BareKernel, key: string) => never {
  const methods = (send: Send, isStream: boolean): object => {
    const prototype: Record<string, unknown> = Object.create(null);
    for (const [kind, { mode }] of handlers)
      if ((mode === 'stream') === isStream)
        prototype[kind] = function (this: { [TARGET]: Target }, payload: unknown, options: never) {
          return send(this[TARGET], kind, payload, options);
        };
    return prototype;
  };
  const prototypes = { tell: methods(tell, false), ask: methods(ask, false), stream: methods(stream, true) };
  return (kernel, key) => {
    if (typeof key !== 'string' || key.length > KEY_LENGTH_MAX)
      throw optionInvalid('the key of an entity', `a string of at most ${KEY_LENGTH_MAX} characters`, key);
    return new EntityReference({ kernel, type, key }, prototypes) as never;
  };
}

class EntityReference {
  readonly #target: Target;
  readonly #prototypes: Readonly<Record<'tell' | 'ask' | 'stream', object>>;
  readonly key: string;

  constructor(target: Target, prototypes: Readonly<Record<'tell' | 'ask' | 'stream', object>>) {
    this.#target = target;
    this.#prototypes = prototypes;
    this.key = target.key;
  }

  get tell(): object {
    return this.#bound('tell');
  }

  get ask(): object {
    return this.#bound('ask');
  }

  get stream(): object {
    return this.#bound('stream');
  }

  room(): Promise<void> {
    return this.#target.kernel.use(Router).room();
  }

  #bound(verb: 'tell' | 'ask' | 'stream'): object {
    const methods = Object.create(this.#prototypes[verb]);
    methods[TARGET] = this.#target;
    return methods;
  }
}

function requestOf({ kernel, type, key }: Target, kind: string, payload: unknown, timeout: number): Request {
  return { type, key, kind, payload: kernel.copy(payload, 'payload'), requestId: undefined, timeout };
}

function tell(target: Target, kind: string, payload: unknown): void {
  const { kernel, type, key } = target;
  const request = requestOf(target, kind, payload, TELL_TIMEOUT);
  const router = kernel.use(Router);
  const send = (): void =>
    void router
      .call(request)
      .catch((err: unknown) => kernel.host.log.warn({ entity: type, key, kind, err }, 'a tell to an entity failed'));
  const defer = currentGate();
  if (defer !== undefined) return defer(send);
  router.mustHaveRoom(request);
  send();
}

async function ask(target: Target, kind: string, payload: unknown, options?: EntityAskOptions): Promise<unknown> {
  if (options !== undefined) {
    mustBeObject('the options of an ask', options);
    mustHaveOnly('an ask to an entity', options, ['timeout', 'signal', 'requestId']);
    mustBeSignal(options.signal);
  }
  const { timeout = target.kernel.options.askTimeout, requestId } = options ?? {};
  if (typeof timeout !== 'number' || !(timeout >= 0))
    throw optionInvalid('timeout', '0 ms or more, or Infinity', timeout);
  if (
    requestId !== undefined &&
    (typeof requestId !== 'string' || requestId.length > REQUEST_ID_MAX || /\p{Cs}/u.test(requestId))
  )
    throw optionInvalid('requestId', `a well-formed string of at most ${REQUEST_ID_MAX} characters`, requestId);
  const request = { ...requestOf(target, kind, payload, timeout), requestId };
  const router = target.kernel.use(Router);
  router.mustHaveRoom(request);
  return (await router.call(request, options?.signal)).value;
}

function stream(
  target: Target,
  kind: string,
  payload: unknown,
  options?: { readonly signal?: AbortSignal },
): StreamReader {
  if (options !== undefined) mustHaveOnly('a stream of an entity', options, ['signal']);
  const { kernel } = target;
  return new StreamReader(kernel, requestOf(target, kind, payload, kernel.options.askTimeout), options?.signal);
}
