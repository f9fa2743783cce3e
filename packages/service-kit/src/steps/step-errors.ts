/** Decides whether the error of a step is the step's own fault. */

import { isTroupeError } from '@troupe/protocol';
import { StepRejection } from '../retry-options.ts';

const CAUSES_MAX = 4;
const OUTAGE =
  /_(NOT_STARTED|NOT_RUNNING|UNAVAILABLE|NO_LEADER|DISK_FAILED|MEMORY_FULL|ENTITY_MOVED|ENTITY_OUTCOME_UNKNOWN)$/;

/** Whether an error is a `StepRejection`, a subclass with its own code, or a copy from another thread. */
export function isStepRejection(error: unknown): boolean {
  try {
    return error instanceof StepRejection || isTroupeError(error, 'TROUPE_SAGA_STEP_REJECTED');
  } catch {
    // A revoked proxy cannot be inspected.
    return false;
  }
}

/** Whether an error or its cause says that one of Troupe's services has not started or is down. That uses no attempt. */
export function isServiceOutage(error: unknown, causes: number = CAUSES_MAX): boolean {
  try {
    if (isStepRejection(error)) return false;
    // The cause of another error of Troupe may be long past, such as the reason why a run has failed.
    if (isTroupeError(error)) return OUTAGE.test(error.code);
    return causes > 0 && error instanceof Error && isServiceOutage(error.cause, causes - 1);
  } catch {
    return false;
  }
}

/** Whether an outage is the end of the thread that was handling the call. The call itself may cause that every time. */
export const isLostCall = (error: unknown, causes: number = CAUSES_MAX): boolean =>
  isTroupeError(error, 'TROUPE_NODE_DOWN') ||
  (causes > 0 && error instanceof Error && isLostCall(error.cause, causes - 1));
