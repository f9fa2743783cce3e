/** Decides whether the error of a step is the step's own fault. */

import { isTroupeError } from '@troupe/protocol';
import { StepRejection } from '../retry-options.ts';

const CAUSES_MAX = 4;
const OUTAGE = /_(NOT_STARTED|NOT_RUNNING|UNAVAILABLE|NO_LEADER|DISK_FAILED|ENTITY_MOVED|ENTITY_OUTCOME_UNKNOWN)$/;

/** Whether an error is a `StepRejection`, a subclass with its own code, or a copy from another thread. */
export const isStepRejection = (error: unknown): boolean =>
  error instanceof StepRejection || isTroupeError(error, 'TROUPE_SAGA_STEP_REJECTED');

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
