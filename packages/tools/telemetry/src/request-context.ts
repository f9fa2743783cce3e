/** Values that follow a request through tells and asks, such as a request id or a tenant. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { type MessageContext, mustBeObject, optionInvalid } from '@troupe/actors';

/** The values of the current request, by name. */
export type RequestContext = Readonly<Record<string, string | undefined>>;

/** The prefix of the keys that Troupe adds to a message's context. */
export const RESERVED_PREFIX = 'troupe:';
/** The most characters in all keys and values. Every message of the request carries them. */
const LENGTH_MAX = 8_192;
const EMPTY: RequestContext = Object.freeze({});

const storage = new AsyncLocalStorage<MessageContext | undefined>();

/**
 * Returns the request context of the running code. In a handler, it is the context in which the message was sent. The
 * object is frozen, and is empty outside a request.
 *
 * @example
 * ```ts
 * import { requestContext } from 'troupe/telemetry';
 *
 * console.log(requestContext()['requestId']);
 * ```
 */
export function requestContext(): RequestContext {
  return storage.getStore() ?? EMPTY;
}

/**
 * Calls a function with additional values in the request context, and returns its result. The values also apply to the
 * asynchronous work that the function starts. In an instrumented system, they travel with its tells and asks.
 *
 * @param values The values to add or replace. Undefined removes a value.
 * @throws TROUPE_OPTION_INVALID if a value is not a string, a key starts with `troupe:`, or the keys and values exceed
 * 8,192 characters in total.
 * @example
 * ```ts
 * import { withRequestContext } from 'troupe/telemetry';
 *
 * async function read(counter: Ref<{ get(): number }>, requestId: string): Promise<number> {
 *   return await withRequestContext({ requestId }, () => counter.ask.get());
 * }
 * ```
 */
export function withRequestContext<R>(values: RequestContext, body: () => R): R {
  mustBeObject('the request context', values);
  if (typeof body !== 'function') throw optionInvalid('the second argument of withRequestContext', 'a function', body);
  const entries = Object.entries({ ...storage.getStore(), ...values }).filter(
    (entry): entry is [string, string] => entry[1] !== undefined,
  );
  let length = 0;
  for (const [key, value] of entries) {
    if (key.startsWith(RESERVED_PREFIX))
      throw optionInvalid('a key of the request context', `a name that does not start with '${RESERVED_PREFIX}'`, key);
    if (typeof value !== 'string') throw optionInvalid(`'${key}' in the request context`, 'a string', value);
    length += key.length + value.length;
  }
  if (length > LENGTH_MAX)
    throw optionInvalid('the size of the request context', `at most ${LENGTH_MAX} characters`, length);
  return storage.run(entries.length === 0 ? undefined : Object.freeze(Object.fromEntries(entries)), body);
}

/** Returns the values to attach to a message, or undefined if there are none. */
export const requestValues = (): MessageContext | undefined => storage.getStore();

/** Calls a function with the request values in a message's context. */
export function inRequestOf<R>(context: MessageContext, body: () => R): R {
  let values: Record<string, string> | undefined;
  for (const key in context) {
    if (key.startsWith(RESERVED_PREFIX)) continue;
    values ??= {};
    values[key] = context[key] as string;
  }
  return values === undefined ? body() : storage.run(Object.freeze(values), body);
}
