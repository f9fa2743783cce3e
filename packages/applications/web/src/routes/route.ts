/** What every route has, and the checks that every request passes before it reaches a service. */

import { hash } from 'node:crypto';
import { optionInvalid } from '@troupe/actors';
import type { Item } from '../contract.ts';
import { invalid, webError } from '../errors.ts';
import { isDeeperThan, type Schema, validate } from './schema.ts';

/** The result of `authenticate`. It can have further fields, such as roles. */
export interface GatewayUser {
  /** Separates this user's request ids and stream limit from those of others. It must outlast a change of tokens. */
  readonly id: string;
  /** When the credentials expire, in milliseconds since the Unix epoch. The request's streams end then. */
  readonly expiresAt?: number | undefined;
}

/** A request, as `authorize` sees it. */
export interface Access<User> {
  /** The result of `authenticate`. */
  readonly user: User;
  /** The key of the entity, the name of the actor, or the id of the run or the message. */
  readonly key: string;
  /** The name of the route in its group. */
  readonly name: string;
}

/**
 * Allows a request by returning true. It runs for every call, and at least every minute for a stream. If it throws an
 * error other than Troupe's, a call fails and a followed stream tries again.
 */
export type Authorize<User> = (access: Access<User>) => boolean | Promise<boolean>;

/**
 * The schema of a route's input, and optionally a function that makes the payload from it, for example to add the
 * user's id. That function must return the same payload for a retry. A route without a schema accepts no input.
 */
export type RouteInput<User, Input, Parsed, Payload> =
  | [schema: Schema<Input, Parsed> | undefined, toPayload: (input: Parsed, access: Access<User>) => Payload]
  | [schema: Schema<Input, Payload>]
  | (undefined extends Payload ? [] : never);

export interface Guard {
  /** Names the definition. A session keeps the order of its operations on one key of one target. */
  readonly target: string;
  /** Names the target and what the route does with it. Another gateway may use the route's name for something else. */
  readonly action?: string;
  readonly authorize: Authorize<GatewayUser>;
  readonly schema: Schema | undefined;
  readonly toPayload: ((input: unknown, access: Access<GatewayUser>) => unknown) | undefined;
}

/** A request that has passed its route's checks. */
export interface Admitted extends Access<GatewayUser> {
  readonly payload: unknown;
}

export interface CallSettings {
  readonly timeout: number;
  readonly requestId?: string;
  /** The `writer` and the request id of a call that must have been applied first. */
  readonly after?: readonly [string, string] | undefined;
  /** Called once later calls cannot overtake this one. If a route never calls it, they wait for the answer. */
  readonly onSent?: () => void;
}

export interface CallRoute extends Guard {
  readonly verb: 'ask';
  readonly isIdempotent: boolean;
  /** The name of the handler, if it is an entity's and can change the state. */
  readonly writer?: string | undefined;
  call(request: Admitted, settings: CallSettings): Promise<unknown>;
}

export interface StreamRoute extends Guard {
  readonly verb: 'follow' | 'stream';
  /** Whether the values come from a handler, so that they are lost unless they are read. */
  readonly isLive?: true;
  /** The values that its source may buffer while the stream waits. */
  readonly readAhead?: number;
  /** The first item has no value, and reports that later calls cannot overtake the stream. */
  open(request: Admitted, signal: AbortSignal, cursor: string | undefined): AsyncIterable<Item>;
}

export type RouteTable = ReadonlyMap<string, ReadonlyMap<string, CallRoute | StreamRoute>>;

export const KEY_LENGTH_MAX = 256;

export function guardOf(target: string, authorize: unknown, [schema, toPayload]: readonly unknown[] = []): Guard {
  if (typeof authorize !== 'function') throw optionInvalid('authorize', 'a function', authorize);
  if (schema !== undefined && typeof (schema as Partial<Schema> | null)?.['~standard']?.validate !== 'function')
    throw optionInvalid('the schema of a route', 'a Standard Schema, such as one from Zod', schema);
  if (toPayload !== undefined && typeof toPayload !== 'function')
    throw optionInvalid('toPayload', 'a function', toPayload);
  return { target, authorize, schema, toPayload } as Guard;
}

export const callRoute = (guard: Guard, call: CallRoute['call'], isIdempotent = true): CallRoute => ({
  ...guard,
  verb: 'ask',
  isIdempotent,
  call,
});

export const streamRoute = <Verb extends StreamRoute['verb']>(
  verb: Verb,
  guard: Guard,
  open: StreamRoute['open'],
): StreamRoute & { readonly verb: Verb } => ({ ...guard, verb, open });

/** Reads a streaming handler. `subscribed` resolves when the handler is certain to start before any later call. */
export async function* liveItems(values: AsyncIterator<unknown>, subscribed?: Promise<void>): AsyncIterable<Item> {
  const first = values.next();
  try {
    await Promise.race([first, subscribed]);
    yield {};
    for (let read = await first; !read.done; read = await values.next()) yield { value: [read.value] };
  } finally {
    await values.return?.();
  }
}

export async function admit(
  { authorize, schema, toPayload }: Guard,
  access: Access<GatewayUser>,
  input: unknown,
  depth: number,
): Promise<Admitted> {
  const { user, key, name } = access;
  if (typeof key !== 'string' || key === '' || key.length > KEY_LENGTH_MAX || !key.isWellFormed())
    throw invalid(`The key must be a string of 1 to ${KEY_LENGTH_MAX} characters.`);
  if ((await authorize(access)) !== true)
    throw webError('TROUPE_WEB_FORBIDDEN', `This user may not use '${name}' with the key ${JSON.stringify(key)}.`);
  if (isDeeperThan(input, depth))
    throw webError('TROUPE_WEB_TOO_LARGE', `The input is nested deeper than ${depth} levels. Flatten it.`);
  const parsed = await validate(schema, input);
  return { user, key, name, payload: toPayload === undefined ? parsed : await toPayload(parsed, access) };
}

/** Returns an id that no other user can produce. The result is stored, and must not change. */
export const scopedId = (user: GatewayUser, ...parts: readonly string[]): string =>
  `web1:${hash('sha256', JSON.stringify([user.id, ...parts]), 'base64url').slice(0, 27)}`;
