/** Reads the event log and the views of an entity. */

import { actorError, mustHaveOnly, optionInvalid } from '@troupe/actors';
import { EntityAddress } from '@troupe/actors/host';
import type { RequestOptions } from '@troupe/service-kit';
import { parseCursor } from '../data/cursor.ts';
import { nameOf } from '../errors.ts';
import { Follower } from '../routing/follower.ts';
import { within } from '../waiting.ts';
import {
  LOG_STREAM,
  type LogPage,
  type LogQuery,
  type SavedEvent,
  type ViewInput,
  type ViewQuery,
  type ViewUpdate,
  type ViewValue,
  viewStream,
} from './feeds.ts';
import { type EntityRef, timeoutOf } from './ref.ts';

/** Options of `followEvents`. */
export interface FollowEventsOptions {
  /** The cursor of the last event that the reader has. Without it, reading starts with the oldest event that is kept. */
  readonly after?: string | undefined;
  /** With `false`, the iterator ends when it has caught up, instead of waiting for new events. @default true */
  readonly live?: boolean | undefined;
  /** Makes the iterator reject with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of `followView`. */
export interface FollowViewOptions<Input> {
  /** The view's second argument. */
  readonly input?: Input;
  /** Makes the iterator reject with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of `eventCursor`. */
export interface EventCursorOptions extends RequestOptions {
  /** How many of the latest events follow the cursor, if the log has that many. It can be Infinity. @default 0 */
  readonly back?: number | undefined;
}

/**
 * Yields the saved events of an entity, once each and in order. It continues by itself after a move, a crash of the entity's
 * node or an outage of the store. It buffers one page of events, and keeps the entity in memory.
 *
 * @throws TROUPE_ENTITY_CURSOR_INVALID, or TROUPE_OPTION_INVALID if the definition has no `eventLog`
 * @throws (rejects) TROUPE_ENTITY_CURSOR_EXPIRED, or TROUPE_STOPPED when the reader's system begins to stop
 * @example
 * ```ts
 * for await (const { cursor, event } of followEvents(system.entity(Room, 'lobby'), { after })) console.log(cursor, event);
 * ```
 */
export function followEvents<P, E>(
  ref: EntityRef<P, E>,
  options: FollowEventsOptions = {},
): AsyncIterableIterator<SavedEvent<E>> & AsyncDisposable {
  mustHaveOnly('followEvents', options, ['after', 'live', 'signal']);
  const { target, open } = streamOf<LogQuery, LogPage>(ref, LOG_STREAM, 'an eventLog');
  const { live = true, signal } = options;
  let { after } = options;
  if (after !== undefined) parseCursor(after);
  if (typeof live !== 'boolean') throw optionInvalid('live', 'true or false', live);
  const accept = ({ start, events }: LogPage): readonly SavedEvent<E>[] => {
    after = events.at(-1)?.cursor ?? start;
    return events as readonly SavedEvent<E>[];
  };
  return new Follower(target, { open: () => open({ after, back: Infinity, live }), accept }, signal);
}

/**
 * Resolves with the cursor at the end of an entity's event log, or `back` events before it.
 *
 * @throws (rejects) TROUPE_ASK_TIMEOUT, the signal's reason, or TROUPE_OPTION_INVALID if the definition has no `eventLog`
 */
export async function eventCursor<P>(ref: EntityRef<P>, options: EventCursorOptions = {}): Promise<string> {
  mustHaveOnly('eventCursor', options, ['back', 'timeout', 'signal']);
  const { target, open } = streamOf<LogQuery, LogPage>(ref, LOG_STREAM, 'an eventLog');
  const { back = 0, ...limits } = options;
  if (back !== Infinity && !(Number.isSafeInteger(back) && back >= 0))
    throw optionInvalid('back', 'an integer of 0 or more, or Infinity', back);
  const { kernel, definition, key, owner } = target;
  const timeout = timeoutOf(kernel, limits, owner);
  const source = { open: () => open({ after: undefined, back, live: false }), accept: ({ start }: LogPage) => [start] };
  const follower = new Follower(target, source, limits.signal);
  const reading = follower.next();
  await within(kernel, timeout, reading);
  await follower.return();
  const { done, value } = await reading;
  if (!done) return value;
  const message = `The event log of ${nameOf(definition.name, key)} could not be read within ${timeout} ms. Try again.`;
  throw actorError('TROUPE_ASK_TIMEOUT', message, { type: definition.name, key, timeout });
}

/**
 * Yields a view of an entity's saved state, now and whenever its value changes. A slow reader skips to the latest value.
 * It continues by itself after a move, a crash of the entity's node or an outage of the store.
 *
 * @param name One of the definition's `views`.
 * @throws TROUPE_VALUE_REFUSED, or TROUPE_OPTION_INVALID if the definition has no such view
 * @throws (rejects) The view's error, or TROUPE_STOPPED when the reader's system begins to stop
 */
export function followView<P, V, Name extends keyof V & string>(
  ref: EntityRef<P, unknown, V>,
  name: Name,
  options: FollowViewOptions<ViewInput<V[Name]>> = {},
): AsyncIterableIterator<ViewValue<V[Name]>> & AsyncDisposable {
  mustHaveOnly('followView', options, ['input', 'signal']);
  const { target, open } = streamOf<ViewQuery, ViewUpdate>(ref, viewStream(name), `a view named '${name}'`);
  const input = target.kernel.copy(options.input, 'input');
  let seen: string | undefined;
  const accept = ([digest, value]: ViewUpdate): ViewValue<V[Name]>[] => {
    seen = digest;
    return [value as ViewValue<V[Name]>];
  };
  return new Follower(target, { open: () => open({ input, seen }), accept }, options.signal);
}

function streamOf<Query, Message>(
  target: unknown,
  kind: string,
  feature: string,
): { readonly target: EntityAddress; open(query: Query): AsyncIterator<Message> } {
  if (!(target instanceof EntityAddress)) throw optionInvalid('the first argument', 'the ref of an entity', target);
  const streams = target.stream as Record<string, (query: Query) => AsyncIterator<Message>>;
  const open = streams[kind]?.bind(streams);
  if (open === undefined) throw optionInvalid('the definition', `one with ${feature}`, target.definition.name);
  return { target, open };
}
