import { actorError } from '@troupe/actors';
import { type ErrorCode, isTroupeError, TroupeError } from '@troupe/protocol';
import { createError, type ErrorFactory } from '@troupe/service-kit';

/** The error codes of entities, with their meanings and remedies. */
export const ENTITY_ERRORS = {
  TROUPE_ENTITY_NOT_STARTED:
    'Entities have not been started in this system, or this definition was not listed. Pass it to `entity.start` in every process.',
  TROUPE_ENTITY_OUTCOME_UNKNOWN:
    "The entity's node or process went down during the call, or the entity lost its shard. The change may or may not be saved. Read the state, or repeat the call with the same `requestId`.",
  TROUPE_ENTITY_TOO_LARGE:
    "An entity's state and reminders exceed 1 MiB when encoded. The call changed nothing. Split the data over several entities.",
  TROUPE_ENTITY_REPLY_DISCARDED:
    'A call with this `requestId` has already been applied, but its reply was discarded because the entity keeps only 256 KiB of replies. Do not repeat the call. Read the state instead.',
  TROUPE_ENTITY_UNREADABLE:
    'The stored record is from a newer version, is malformed, or its `migrate` threw. It was not changed. Deploy the newer version, or fix `migrate`.',
  TROUPE_ENTITY_READ_ONLY:
    'A read-only handler, a stream, or work that outlived its handler tried to change reminders or erase the entity. Do that in an ordinary handler, before it returns.',
  TROUPE_ENTITY_MOVED:
    'A stream ended because its entity moved to another node, or its node stopped. Open the stream again.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

export const entityError: ErrorFactory<keyof typeof ENTITY_ERRORS> = createError;

export const stopped = (): Error => actorError('TROUPE_STOPPED', 'The entities have stopped.');

/** Marks the error of a call whose handler may have run. It keeps its code. */
export function uncertain(error: unknown): unknown {
  if (!isTroupeError(error)) return error;
  return new TroupeError(error.code, error.message, { data: error.data, cause: error.cause, kind: 'outcome-unknown' });
}

export const notStarted = (name?: string): Error =>
  entityError(
    'TROUPE_ENTITY_NOT_STARTED',
    `Entities ${name === undefined ? '' : `named '${name}' `}have not been started. Call entity.start(system, options) first.`,
  );

/** Names an entity in a message, such as `Cart "user:1"`. */
export const nameOf = (type: string, key: string): string => `${type} ${JSON.stringify(key.slice(0, 64))}`;
