import type { ErrorCode } from '@troupe/protocol';
import { createError, type ErrorFactory } from '@troupe/service-kit';

/** The error codes of the transaction services, with their causes and remedies. */
export const COMMIT_ERRORS = {
  TROUPE_COMMIT_ABORTED:
    'The transaction was aborted, and no participant commits it. `data.cause`, `data.participant` and `data.reason` say why. It is safe to retry.',
  TROUPE_COMMIT_CONFLICT:
    'The transaction conflicted with others on every attempt until its timeout, and had no effect. Retry it, or reduce contention on its keys.',
  TROUPE_COMMIT_OUTCOME_UNKNOWN:
    'The transaction may have committed. Recovery completes it either way. Pass `data.id` to `outcome` to learn the result.',
  TROUPE_COMMIT_SPLIT:
    'Participants reached different outcomes, because three-phase commit met a partition, a participant lost its log, or PostgreSQL lost a prepared transaction. Repair those in `data.participants` by hand.',
  TROUPE_COMMIT_PARTICIPANT_UNKNOWN:
    'A transaction names a participant that was not started. Nothing was sent. Check the name against `participants`. If the participant may only be down, the kind is `not-running`.',
  TROUPE_COMMIT_VALUE_INVALID:
    'A payload, key or value is too large, or holds something that cannot be stored, such as a function or a ref. Nothing was sent. The message has the limit or the path.',
  TROUPE_COMMIT_HOOK_TIMEOUT:
    "A participant's hook exceeded its `timeout`, and its signal was aborted. A `prepare` votes no, and the other hooks are retried. Check the resource, or raise the timeout.",
  TROUPE_COMMIT_POSTGRES_SETUP:
    'A PostgreSQL participant cannot prepare transactions. Install the package `pg`, and set `max_prepared_transactions` above 0 on the server.',
  TROUPE_COMMIT_CLOSED:
    'The handle is closed, or a transaction was used after its function had returned. The call had no effect.',
  TROUPE_COMMIT_STORE_MISSING:
    "A participant's log does not exist. For a new participant, set `storage.create`. Otherwise check the path and the mount.",
  TROUPE_COMMIT_FOREIGN_STORE:
    'The directory was created with another name, number of groups or format. Use the original settings or another directory.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

export const commitError: ErrorFactory<keyof typeof COMMIT_ERRORS> = createError;
