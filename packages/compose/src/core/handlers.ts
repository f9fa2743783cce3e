/** Tables of handlers: their types, their validation, and running one on a state. */
import { type Answered, preview, TroupeError } from '@troupe/protocol';
import { copyValue, handlerTiming } from '@troupe/protocol/internal';
import { plainCopy } from '@troupe/state-machine';
import { carried, failedWithData } from './carried.ts';
import { afterWrite, type HandlerReply } from './outcome.ts';
import { copyData, EncodedValue } from './packing.ts';
import { encode } from './table/values.ts';

/** Synchronous handlers by name. Each receives the state and the payload of a call. */
export type HandlerTable<State, More extends unknown[] = []> = Record<
  string,
  // biome-ignore lint/suspicious/noExplicitAny: each handler declares its own payload.
  (state: State, payload: any, ...more: More) => unknown
>;

/** A request to a core from `protocol` or `replicated`. */
export interface HandlerRequest<Name = string, Payload = unknown> {
  /** The name of the handler. */
  readonly handler: Name;
  /** The handler's argument, which may be any value that can be stored. */
  readonly payload: Payload;
  /** After this many ticks, a core from `protocol` abandons the request. @default 10000 */
  readonly timeout?: number;
}

/** @internal */
export type PayloadOf<F> = F extends (first: never, ...rest: infer P) => unknown
  ? P extends []
    ? undefined
    : P[0]
  : never;
/** @internal */
export type ResultOf<F> = F extends (...all: never) => infer R
  ? R extends Generator<unknown, infer V, never>
    ? V
    : R
  : never;
/** @internal */
export type ArgumentsOf<Payload, Options> = undefined extends Payload
  ? [payload?: Payload, options?: Options]
  : [payload: Payload, options?: Options];
/** @internal */
export type RequestsOf<Table> = {
  [K in keyof Table]: Answered<HandlerRequest<K, PayloadOf<Table[K]>>, HandlerReply<ResultOf<Table[K]>>>;
}[keyof Table];

/** @internal A table without handlers. */
export type None = Record<never, never>;
/** @internal A definition with the exact types of its tables. */
export type Defined<Definition, Tables> = { readonly definition: Omit<Definition, keyof Tables> & Readonly<Tables> };

/** @internal The user's state. Only tables count `runs`, but release 0.4 needs the field in every store. */
export interface Guarded<State = unknown> {
  readonly data: State;
  readonly runs: Map<string, number>;
}

/** The version of the records, commands and checkpoints of this package. */
export const FORMAT = 1;

/** The handler of the request that stores a member's state before a clean stop. */
export const SAVE = 'troupe/save';

/** The handler of the request that ends the generator of the request whose `token` is the payload. */
export const CANCEL = 'troupe/cancel';

export function mustHaveFormat({ format }: { readonly format: number }): void {
  if (format === FORMAT) return;
  const message = `The stored state has format ${format}, and this release reads format ${FORMAT}. Start it with the release and the protocol that wrote it.`;
  throw new TroupeError('TROUPE_CORE_OPTIONS', message, { data: { format } });
}

export function mustBe(isValid: boolean, expected: string, got: unknown): asserts isValid {
  if (!isValid) throw new TroupeError('TROUPE_DEFINITION_INVALID', `Expected ${expected}, got ${preview(got)}.`);
}

export const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null;

/** @param types the `typeof` of each field. Only `init` and `on` are required. */
export function checkFields(caller: string, definition: unknown, types: Readonly<Record<string, string>>): void {
  mustBe(isObject(definition), `the argument of ${caller} to be an object`, definition);
  for (const key of Object.keys(definition))
    mustBe(Object.hasOwn(types, key), `the fields of ${caller} to be among ${Object.keys(types).join(', ')}`, key);
  for (const [key, type] of Object.entries(types)) {
    const value = definition[key];
    if (value === undefined && key !== 'init' && key !== 'on') continue;
    mustBe(typeof value === type && value !== null, `'${key}' of ${caller} to have the type ${type}`, value);
  }
}

/** JavaScript calls these methods implicitly, so they must not send a request. */
export const RESERVED: readonly string[] = ['then', 'toJSON', 'toString', 'valueOf', 'constructor', '__proto__'];

/** Validates tables that share one namespace. */
export function checkHandlers(tables: readonly object[], mayYield: boolean): void {
  const names = new Set(RESERVED);
  for (const [name, handler] of tables.flatMap(Object.entries)) {
    mustBe(!names.has(name), `each handler to have its own name, other than ${RESERVED.join(', ')}`, name);
    names.add(name);
    const tag: unknown = handler?.[Symbol.toStringTag];
    const isValid = typeof handler === 'function' && (tag === undefined || (mayYield && tag === 'GeneratorFunction'));
    mustBe(isValid, `'${name}' to be a synchronous ${mayYield ? 'generator' : 'function'}`, tag ?? handler);
  }
}

export const has = (table: object, name: unknown): boolean => typeof name === 'string' && Object.hasOwn(table, name);

export function unknownHandler(name: unknown, table: object): TroupeError {
  const message = `The protocol has no handler ${preview(name)}. Its handlers are: ${Object.keys(table).join(', ')}.`;
  return new TroupeError('TROUPE_UNKNOWN_HANDLER', message);
}

/** @throws TROUPE_DEFINITION_INVALID, TROUPE_NOT_PLAIN_DATA */
export function guarded(data: unknown): Guarded {
  mustBe(isObject(data), 'the state to be an object, which handlers can change', data);
  encode(data, 'state');
  return { data: copyValue(data), runs: new Map() };
}

/** A table whose types have been checked where it was defined. */
export type AnyTable = Readonly<Record<string, (state: unknown, payload: unknown, context?: unknown) => unknown>>;

/** Runs a handler on a copy of its payload, and returns its result in the form that members exchange. */
export function run(
  table: AnyTable,
  state: Guarded,
  call: HandlerRequest,
  context?: unknown,
  copyResult?: (result: unknown) => unknown,
): HandlerReply {
  const { handler, payload } = call;
  handlerTiming.timer?.enter(handler);
  try {
    if (!has(table, handler)) throw unknownHandler(handler, table);
    const result = table[handler]?.(state.data, copyData(payload), context);
    return { value: copyResult === undefined ? carried(result, 'result', state) : copyResult(result) };
  } catch (error) {
    return failedWithData(error, handler);
  } finally {
    handlerTiming.timer?.exit();
  }
}

/**
 * Runs a handler that changes the state.
 *
 * @param checked receives the reply that the record's checksum covers. That is a plain copy of the result, even if the
 * caller gets an error for a part that the copy drops, and an error for a result that has no plain copy. The logs of every
 * release then replay with the same checksums.
 * @throws TROUPE_UNKNOWN_HANDLER, because a member that skipped a stored call would diverge
 */
export function runWrite(
  table: AnyTable,
  state: Guarded,
  call: HandlerRequest,
  context: unknown,
  checked: HandlerReply[],
): HandlerReply {
  const { handler } = call;
  if (!has(table, handler)) throw unknownHandler(handler, table);
  let result: { readonly value: unknown } | undefined;
  const reply = run(table, state, call, context, (value) => carried((result = { value }).value, 'result'));
  const plain = 'error' in reply && result !== undefined ? plainCopyOrNull(result.value) : null;
  const isEncoded = 'value' in reply && reply.value instanceof EncodedValue;
  checked.push(isEncoded ? NOT_PLAIN : plain === null ? reply : { value: plain.copy });
  return afterWrite(reply);
}

const NOT_PLAIN: HandlerReply = { error: { code: 'TROUPE_NOT_PLAIN_DATA', kind: 'invalid', message: '', data: {} } };

function plainCopyOrNull(value: unknown): ReturnType<typeof plainCopy> {
  try {
    return plainCopy(value);
  } catch {
    // A getter has thrown.
    return null;
  }
}
