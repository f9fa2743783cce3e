import type { ErrorCode } from '@troupe/protocol';
import { createError, type ErrorFactory } from '@troupe/service-kit';
import type { SagaErrorCode } from '../index.ts';

/** The error codes that `troupe/saga` adds to those of the core, with their meanings and remedies. */
export const SAGA_SERVICE_ERRORS = {
  TROUPE_SAGA_STEP_REJECTED:
    'A step threw `StepRejection` to report a permanent failure without any effect. The orchestrator does not retry it.',
  TROUPE_SAGA_ID_CONFLICT:
    'A saga with this id already exists with different data. Nothing was started. Use a new id for a new saga.',
  TROUPE_SAGA_TOO_LARGE:
    "A saga's data or a step's result exceeds 256 KiB when encoded. Store the value elsewhere, and pass its key.",
  TROUPE_SAGA_NOT_RUNNING:
    'No orchestrator with this name is running, or the handle has been closed. Call `start` first, and check the name.',
  TROUPE_SAGA_UNAVAILABLE:
    'No orchestrator could use the log in time. `cause` has the latest reason. A start may or may not have been stored, so repeat it with the id in `data.id`.',
  TROUPE_SAGA_ABANDONED:
    "The caller's timeout expired or its signal aborted. The saga is not cancelled. Repeat the call with the id in `data.id` to get the outcome.",
} as const satisfies Readonly<Record<ErrorCode, string>>;

export const sagaError: ErrorFactory<keyof typeof SAGA_SERVICE_ERRORS | SagaErrorCode> = createError;

export { StepRejection } from '@troupe/service-kit/internal';
