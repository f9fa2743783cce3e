import { plainError } from '@troupe/actors';
import { type ErrorCode, isTroupeError } from '@troupe/protocol';
import { createError, type ErrorFactory } from '@troupe/service-kit';
import { StepRejection } from '@troupe/service-kit/internal';
import type { RunError } from './history.ts';

/** The error codes of workflows, with their meanings and remedies. */
export const WORKFLOW_ERRORS = {
  TROUPE_WORKFLOW_NOT_STARTED: 'No workflow service with that name runs in this process. Call `workflow.start` first.',
  TROUPE_WORKFLOW_UNKNOWN: 'The service does not run this workflow. Pass it to `workflow.start` in every process.',
  TROUPE_WORKFLOW_NOT_FOUND:
    'The workflow has no run with this id. It never began, it was deleted, or its retention has ended.',
  TROUPE_WORKFLOW_ID_CONFLICT: 'A run with this id has another input or parent. It was not changed. Use another id.',
  TROUPE_WORKFLOW_TOO_LARGE:
    'An input, an event, a result, the pending operations or the history of a run exceed their limit. Store large data elsewhere, and use `flow.continueAsNew` or child workflows for long runs.',
  TROUPE_WORKFLOW_STEP_DUPLICATE:
    'A run used one name for two steps or children, and is parked. Add a loop index to the name, deploy, and retry the run.',
  TROUPE_WORKFLOW_RACE_INVALID:
    'A run used `flow.waitFor` in `Promise.race` or `Promise.any`, which cannot withdraw it, and is parked. Use `flow.race`, deploy, and retry the run.',
  TROUPE_WORKFLOW_WAIT_DUPLICATE:
    'A run called `flow.waitFor` while an earlier call still waited for that event, and is parked. Use `flow.race` or await the earlier promise again, deploy, and retry the run.',
  TROUPE_WORKFLOW_NONDETERMINISTIC:
    'The function no longer matches the history of a run, it awaited something other than `flow`, or a step called `flow`. The run is parked. Restore the code or guard the change with `flow.version`, and retry the run.',
  TROUPE_WORKFLOW_STEP_TIMEOUT:
    'An attempt of a step exceeded its `timeout` or `heartbeatTimeout`. It may still take effect.',
  TROUPE_WORKFLOW_STEP_CRASHED:
    'A step or a function ended its thread repeatedly, and its run is parked. Fix the code, and retry the run.',
  TROUPE_WORKFLOW_EVENT_TIMEOUT:
    'No event arrived within the `timeout` of `flow.waitFor`. Catch it to continue the run.',
  TROUPE_WORKFLOW_FAILED: 'The function of the run threw the error in `cause`. Its steps have been compensated.',
  TROUPE_WORKFLOW_CANCELLED:
    'The run was cancelled, and its steps are compensated. A step or child that loses a `flow.race` also rejects with it.',
  TROUPE_WORKFLOW_TERMINATED: 'The run was terminated. Its steps were not compensated.',
  TROUPE_WORKFLOW_PARKED: 'The run waits for an operator, for the reason in `cause`. Retry, cancel or terminate it.',
  TROUPE_WORKFLOW_NOT_FINISHED:
    'Only a run that has ended can be deleted, and a child only after its parent has fetched its output. Cancel or terminate the run, or its parent, first.',
  TROUPE_WORKFLOW_FINISHED: 'The run has ended or is compensating, so the call had no effect. Read its status.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

const KINDS: Partial<Record<ErrorCode, 'invalid' | 'failed'>> = {
  TROUPE_WORKFLOW_UNKNOWN: 'invalid',
  TROUPE_WORKFLOW_NOT_FOUND: 'invalid',
  TROUPE_WORKFLOW_NOT_FINISHED: 'invalid',
  TROUPE_WORKFLOW_EVENT_TIMEOUT: 'failed',
  TROUPE_WORKFLOW_CANCELLED: 'failed',
};

export const workflowError: ErrorFactory<keyof typeof WORKFLOW_ERRORS> = (code, message, data, cause) =>
  createError(code, message, data, cause, KINDS[code]);

export const unknownWorkflow = (workflow: string): Error =>
  workflowError(
    'TROUPE_WORKFLOW_UNKNOWN',
    `The workflow '${workflow.slice(0, 128)}' was not passed to workflow.start. List it in every process.`,
  );

export const AWAITS_OTHER =
  'The function awaited something other than flow. Move I/O and timers into steps, and retry the run.';

/** Names a run in a message, such as `Order "order-1"`. */
export const nameOf = (workflow: string, id: string): string => `${workflow} ${JSON.stringify(id.slice(0, 64))}`;

const TEXT_MAX = 2_048;
const CAUSES_MAX = 3;

/** Reduces a thrown value to the fields that are stored. */
export function storeError(thrown: unknown, step?: string, causes: number = CAUSES_MAX): RunError {
  const { name, message, code, stack, cause } = plainError(thrown) as Error & { readonly code?: string | number };
  const cut = (text: string): string => text.slice(0, TEXT_MAX).toWellFormed();
  const source = step ?? steps.get(thrown as object);
  return {
    name: cut(name),
    message: cut(message),
    ...(code !== undefined && { code: typeof code === 'string' ? cut(code) : code }),
    ...(isTroupeError(thrown) && { kind: thrown.kind }),
    ...(stack !== undefined && { stack: cut(stack) }),
    ...(source !== undefined && { step: source }),
    ...(cause !== undefined && causes > 0 && { cause: storeError((thrown as Error).cause, undefined, causes - 1) }),
  };
}

/** The step of each restored error, for when the function lets that error escape. */
const steps = new WeakMap<object, string>();

/** Makes an error from its stored fields. The first execution and every replay see the same one. */
export function restoreError({ name, message, code, kind, stack, step, cause: stored }: RunError): Error {
  const options = stored && { cause: restoreError(stored) };
  const error =
    code === 'TROUPE_SAGA_STEP_REJECTED'
      ? new StepRejection(message, options)
      : String(code).startsWith('TROUPE_')
        ? createError(code as ErrorCode, message, {}, options?.cause, kind ?? KINDS[code as ErrorCode])
        : Object.assign(new Error(message, options), { name }, code !== undefined && { code });
  if (stack !== undefined) error.stack = stack;
  if (step !== undefined) steps.set(error, step);
  return error;
}

/** Like `restoreError`, but prefers the decoded copy of the error, which has its class and fields. */
export function restoreThrown(stored: RunError, copy: unknown, isRejected = false): Error {
  const reduced = restoreError(stored);
  if (!(copy instanceof Error)) return reduced;
  // In both forms, a `StepRejection` has its class and a cause that was a string is an error.
  if ((isRejected || reduced instanceof StepRejection) && !(copy instanceof StepRejection))
    Object.setPrototypeOf(copy, StepRejection.prototype);
  if (typeof copy.cause === 'string') copy.cause = reduced.cause;
  if (stored.step !== undefined) steps.set(copy, stored.step);
  return copy;
}
