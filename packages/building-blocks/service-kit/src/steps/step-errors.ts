/** Decides whether the error of a step is the step's own fault. */

import { isTroupeError, type TroupeError } from '@troupe/protocol';
import { StepRejection, type WorkPolicy } from '../retry-options.ts';

const CAUSES_MAX = 4;
const OUTAGE =
  /_(NOT_STARTED|NOT_RUNNING|UNAVAILABLE|NO_LEADER|DISK_FAILED|MEMORY_FULL|ENTITY_MOVED|ENTITY_OUTCOME_UNKNOWN)$/;
/** With a code that all services share, entities, queues and workflows set `data.runtime` instead. */
const ENTITY_RUNTIME = /^TROUPE_(ENTITY|QUEUE|WORKFLOW)_/;

/** Whether an error is a `StepRejection`, a subclass with its own code, or a copy from another thread. */
export function isStepRejection(error: unknown): boolean {
  try {
    return error instanceof StepRejection || isTroupeError(error, 'TROUPE_SAGA_STEP_REJECTED');
  } catch {
    // A revoked proxy cannot be inspected.
    return false;
  }
}

/** Returns the fields that mark the `data` of an error as the result of a wait for an entity's absent host. */
export const hostWaitData = (hasWaited: boolean): { hasNoHost?: true } => (hasWaited ? { hasNoHost: true } : {});

/** Whether an error or its cause has that mark. It keeps its own code, which is usually that of a timeout. */
export const isHostWait = (error: unknown): boolean => outageIn(error)?.data['hasNoHost'] === true;

/** Whether an error or its cause says that one of Troupe's services has not started or is down. */
export const isServiceOutage = (error: unknown): boolean => outageIn(error) !== undefined;

/**
 * Whether an outage uses an attempt. An explicit `attempts` counts those of services other than entities, queues and
 * workflows, so that work can give up on an optional service.
 */
export function countsOutage({ hasOwnAttempts }: WorkPolicy, error: unknown): boolean {
  const outage = hasOwnAttempts ? outageIn(error) : undefined;
  if (outage === undefined || isHostWait(outage)) return false;
  return !ENTITY_RUNTIME.test(outage.code) && outage.data['runtime'] !== 'entity';
}

function outageIn(error: unknown, causes: number = CAUSES_MAX): TroupeError | undefined {
  try {
    if (isStepRejection(error)) return undefined;
    // The cause of another error of Troupe may be long past, such as the reason why a run has failed.
    if (isTroupeError(error)) return OUTAGE.test(error.code) || error.data['hasNoHost'] === true ? error : undefined;
    return causes > 0 && error instanceof Error ? outageIn(error.cause, causes - 1) : undefined;
  } catch {
    return undefined;
  }
}

/** Whether an outage is the end of the thread that was handling the call. The call itself may cause that every time. */
export const isLostCall = (error: unknown, causes: number = CAUSES_MAX): boolean =>
  isTroupeError(error, 'TROUPE_NODE_DOWN') ||
  (causes > 0 && error instanceof Error && isLostCall(error.cause, causes - 1));
