import { actorError } from '@troupe/actors';
import { type ErrorCode, isTroupeError, TroupeError } from '@troupe/protocol';
import { createError, type ErrorFactory } from '@troupe/service-kit';
import { hostWaitData } from '@troupe/service-kit/internal';
import { DEFAULT_NAMES, type Namespace } from './namespaces.ts';

/** The error codes of entities, with their meanings and remedies. */
export const ENTITY_ERRORS = {
  TROUPE_ENTITY_NOT_STARTED:
    'Entities have not been started in this system, or this definition was not listed. Pass it to `durable.start` or `entity.start` in every process.',
  TROUPE_ENTITY_OUTCOME_UNKNOWN:
    "The entity's node or process went down during the call, or the entity lost its shard. The change may or may not be saved. Read the state, or repeat the call with the same `requestId`.",
  TROUPE_ENTITY_TOO_LARGE:
    "An entity's state and reminders, an item, the items that one handler writes, or a durable message exceed their size limit. The call changed nothing. Keep growing data in `ctx.items`, and write it in smaller parts.",
  TROUPE_ENTITY_HANDLER_TIMEOUT:
    "An entity's handler ran for longer than the `timeout` of its definition. Its changes were discarded. Pass `ctx.signal` to its I/O, or move long work to `ctx.background`.",
  TROUPE_ENTITY_HANDLER_CRASHED:
    'A reliable message was set aside because its thread or process ended during five attempts to handle it. Fix the handler, and call `entities.retry`.',
  TROUPE_ENTITY_EVENTS_OVERLOADED:
    'The reader of a stream fell more than 4,096 live events behind. Open the stream again, and read the state to catch up.',
  TROUPE_ENTITY_CURSOR_EXPIRED:
    "An event log cannot continue after this cursor: the next event is no longer kept, the cursor's event was erased or lost in a restore, or it belongs to another entity. Read the state again and start without the cursor. Raise `keep` for slow readers.",
  TROUPE_ENTITY_CURSOR_INVALID:
    'The value is not a cursor of an event log. Pass a cursor from `followEvents`, `eventCursor` or `ctx.append` unchanged.',
  TROUPE_ENTITY_ITEMS_UNSUPPORTED:
    '`ctx.items` or an event log was used by an entity that is not durable, or with a custom store that has no collections. Implement `loadItems` and `listItems`, or use a built-in store.',
  TROUPE_ENTITY_REPLY_DISCARDED:
    'A call with this `requestId` has already been applied, but its reply was discarded because the entity was erased, or keeps only 256 KiB of replies. Do not repeat the call. Read the state instead.',
  TROUPE_ENTITY_OUT_OF_ORDER:
    'A call arrived before an earlier one that it must follow had been applied. Troupe sends it again by itself.',
  TROUPE_ENTITY_UNREADABLE:
    'The stored record is from a newer version, is malformed, or its `migrate` threw. It was not changed. Deploy the newer version, or fix `migrate`.',
  TROUPE_ENTITY_READ_ONLY:
    'A read-only handler, a stream, background work or work that outlived its handler tried to change the entity, or a handler changed it after `ctx.erase()`. Make the change in an ordinary handler, before it returns, and not in one that erases.',
  TROUPE_ENTITY_DEFINITION_MISSING:
    'A start adds an entity definition and omits one that has stored entities, as a rename would. Nothing was changed. Keep the former name in `defineEntity`, or list both definitions in this start. A definition without handlers is enough.',
  TROUPE_ENTITY_TELL_INVALID:
    "A tell could not be tied to a running handler, step or job, and was not sent. Elsewhere, call a durable entity with `send` or `ask`. In an entity's handler, write `ctx.tell(Definition, key).kind(payload)` or `ctx.tell(ref).kind(payload)` for each message, before the handler returns.",
  TROUPE_ENTITY_TELL_AMBIGUOUS:
    'The attempts of a step or a job made different calls to an entity, after a tell to it. The run is parked, or the job is a dead letter. Check the entity, and retry or requeue the work, which also applies the calls that differ. Make the same calls in every attempt, or use `ask` or `send`.',
  TROUPE_ENTITY_REQUEST_ID_CONFLICT:
    'The entity has already applied a call with this `requestId` and another payload, or for an earlier run with the same id whose compensation may have undone it. This call changed nothing. Give each call its own id, such as the `uniqueKey` of a step, and repeat a call only with the same payload.',
  TROUPE_ENTITY_HAS_SET_ASIDE:
    '`ctx.erase()` would delete set-aside messages. Retry or discard them first, or pass `discardSetAside: true`.',
  TROUPE_ENTITY_MOVED:
    'A stream, a handler or background work was aborted because its entity moved to another node, or its node stopped. Open the stream again, or repeat the call.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

export const entityError: ErrorFactory<keyof typeof ENTITY_ERRORS> = createError;

export const stopped = (): Error => actorError('TROUPE_STOPPED', 'The entities have stopped.');

/** Marks the error of a call whose handler may have run. It keeps its code. */
export function uncertain(error: unknown): unknown {
  if (!isTroupeError(error)) return error;
  return new TroupeError(error.code, error.message, { data: error.data, cause: error.cause, kind: 'outcome-unknown' });
}

/** Marks an error as the result of a wait for an absent host. It keeps its code. */
export function afterHostWait(error: unknown): unknown {
  if (!isTroupeError(error)) return error;
  return createError(error.code, error.message, { ...error.data, ...hostWaitData(true) }, error.cause, error.kind);
}

export const notStarted = (name?: string, namespace: Namespace = 'entity'): Error =>
  entityError(
    'TROUPE_ENTITY_NOT_STARTED',
    `${DEFAULT_NAMES[namespace].replace(/^./, (first) => first.toUpperCase())} ${name === undefined ? '' : `named '${name}' `}have not been started. Call ${namespace}.start(system, options) first.`,
  );

/** Names an entity in a message, such as `Cart "user:1"`. */
export const nameOf = (type: string, key: string): string => `${type} ${JSON.stringify(key.slice(0, 64))}`;

/** The reason with which the code of an entity is aborted when the entity moves or stops. */
export const moved = ({ type, key }: { readonly type: { readonly name: string }; readonly key: string }): Error =>
  entityError(
    'TROUPE_ENTITY_MOVED',
    `${nameOf(type.name, key)} has moved or stopped, so this work was aborted. Try again.`,
    {
      type: type.name,
      key,
    },
  );
