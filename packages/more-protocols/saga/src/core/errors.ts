import type { ErrorCode } from '@troupe/protocol';

/** The error codes of the saga core, with their meanings and remedies. */
export const SAGA_ERRORS = {
  TROUPE_SAGA_DEFINITION_CHANGED:
    'An unfinished saga started with steps that the definition does not have. The saga was not changed. Give new steps a new `version`, and keep the old ones in `previous`.',
  TROUPE_SAGA_CANCELLED:
    "The saga was cancelled, so its steps are compensated. It appears in `failure`, and as the reason of a step's `signal`.",
  TROUPE_SAGA_COMPLETED: 'The saga has already completed, so it cannot be cancelled. Start another saga to undo it.',
  TROUPE_SAGA_OUTCOME_UNKNOWN:
    'A start had to be sent again, and its saga may have finished and been forgotten in between. It was not started again. Ask the participants for the outcome, and raise `finishedMax`.',
  TROUPE_SAGA_STEP_CRASHED:
    "A step was parked because the orchestrator's thread or process crashed whenever it ran. Fix the step and call `retry`, or call `cancel`.",
  TROUPE_SAGA_OVERLOADED:
    'The number of unfinished sagas reached `unfinishedMax`, so the saga was not started. Wait for sagas to finish, retry the failed ones, or raise the limit.',
  TROUPE_SAGA_NOT_FOUND:
    'No saga has this id. It was never started, or it finished and is no longer among the latest `finishedMax`. Check the id.',
  TROUPE_SAGA_UNKNOWN_STEP: 'The saga has no step with this name. Use one of the names in `data.steps`.',
  TROUPE_SAGA_NOT_PARKED:
    'The saga or step is not parked, so there is nothing to retry or resolve. Read its current status with `get`.',
  TROUPE_SAGA_STEP_TIMEOUT:
    "An attempt of an action or a compensation exceeded the step's `timeout`. It may still take effect. Make the step idempotent, or raise the timeout.",
  TROUPE_SAGA_RECORD_MALFORMED:
    'A stored saga is damaged, or a newer version of Troupe wrote it. The log was not changed. Upgrade Troupe, or restore a backup.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

/** An error code of the saga core. */
export type SagaErrorCode = keyof typeof SAGA_ERRORS;
