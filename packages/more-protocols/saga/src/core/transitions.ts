/** The state transitions of one saga, as functions from a record to the next record. */

import type { RetryPolicy } from '@troupe/protocol/internal';
import type { SagaRecord, StepError, StepRecord, StepStatus } from './record.ts';
import type { SagaRules } from './rules.ts';

/**
 * How an attempt ended. After `rejected`, the attempt had no effect. After `failed`, it may have had one. `unstorable`
 * means that an action succeeded, but its result cannot be stored. A failure with `isOutage` uses no attempt.
 */
export type AttemptOutcome =
  | { readonly kind: 'succeeded'; readonly result: Uint8Array | null }
  | { readonly kind: 'rejected' | 'failed' | 'unstorable'; readonly error: StepError; readonly isOutage?: boolean };

export function withStep(saga: SagaRecord, index: number, change: Partial<StepRecord>): SagaRecord {
  return { ...saga, steps: saga.steps.with(index, { ...(saga.steps[index] as StepRecord), ...change }) };
}

/** Applies the outcome of an attempt of an action. The step stays `running` if it will be retried. */
export function afterAction(
  rules: SagaRules,
  saga: SagaRecord,
  index: number,
  outcome: AttemptOutcome,
  { attempts }: RetryPolicy,
  isResumed: boolean,
): SagaRecord {
  if (outcome.kind === 'succeeded')
    return withStep(saga, index, { status: 'completed', result: outcome.result, error: null, progress: null });
  const step = saga.steps[index] as StepRecord;
  const { kind, error } = outcome;
  // A step that is never given up must not undo its saga.
  if (kind === 'unstorable' && attempts === Infinity)
    return withStep(saga, index, { status: 'completed', error, progress: null });
  if (kind === 'unstorable' && saga.failure === null)
    return withStep(saga, index, { status: 'parked', error, progress: null });
  if (outcome.isOutage) return withStep(saga, index, { error, progress: null });
  const failures = step.failures + 1;
  if (kind === 'failed' && failures < attempts) return withStep(saga, index, { failures, error, progress: null });
  const status = kind === 'rejected' && rules.provesNoEffect(step, isResumed) ? 'rejected' : 'failed';
  return turnBack(withStep(saga, index, { status, failures, error, progress: null }), { step: step.name, ...error });
}

/** Begins the compensation of a saga that an operator or a caller has cancelled. */
export function afterCancel(saga: SagaRecord): SagaRecord {
  const { name } = saga.steps.find(({ status }) => status !== 'completed') as StepRecord;
  return turnBack(saga, { step: name, message: 'The saga was cancelled.', code: 'TROUPE_SAGA_CANCELLED' });
}

/** Begins the compensation, unless it has begun. Steps that are parked until then are actions, which may have had an effect. */
function turnBack(saga: SagaRecord, failure: SagaRecord['failure']): SagaRecord {
  if (saga.failure !== null) return saga;
  const stopped = changeSteps(saga, ({ status }) => status === 'parked', { status: 'failed' });
  return { ...stopped, status: 'compensating', failure };
}

/** Applies the outcome of an attempt of a compensation. The step stays `compensating` if it will be retried. */
export function afterCompensation(
  rules: SagaRules,
  saga: SagaRecord,
  index: number,
  outcome: AttemptOutcome,
  { attempts }: RetryPolicy,
): SagaRecord {
  if (outcome.kind === 'succeeded') return withStep(saga, index, { status: 'compensated', progress: null });
  if (outcome.isOutage) return withStep(saga, index, { error: outcome.error, progress: null });
  const failures = (saga.steps[index] as StepRecord).failures + 1;
  const status = outcome.kind === 'failed' && failures < attempts ? 'compensating' : rules.afterLastCompensation();
  return withStep(saga, index, { status, failures, error: outcome.error, progress: null });
}

/**
 * Starts the next stage, or settles the saga, if the current stage is over.
 *
 * @param isInFlight Returns whether the step at an index has an attempt in flight.
 */
export function advance(rules: SagaRules, saga: SagaRecord, isInFlight: (index: number) => boolean): SagaRecord {
  if (saga.status === 'running') {
    if (has(saga, 'running')) return saga;
    if (has(saga, 'parked')) return { ...saga, status: 'failed' };
    const next = saga.steps.find(({ status }) => status === 'pending');
    if (next === undefined) return { ...saga, status: 'completed' };
    return changeSteps(saga, (step) => step.stage === next.stage, { status: 'running' });
  }
  if (saga.status !== 'compensating') return saga;
  // A parallel action that is in flight may finish its attempt. One that waits for a retry gets none.
  const stopped = changeSteps(saga, (step, index) => step.status === 'running' && !isInFlight(index), {
    status: 'failed',
    progress: null,
  });
  if (has(stopped, 'running') || has(stopped, 'compensating')) return stopped;
  // Earlier stages wait for a parked compensation, because they may only be undone after it.
  if (has(stopped, 'parked')) return { ...stopped, status: 'failed' };
  const due = stopped.steps.filter(rules.needsCompensation);
  if (due.length === 0) return { ...stopped, status: 'compensated' };
  const stage = rules.nextToCompensate(due.map((step) => step.stage));
  return changeSteps(stopped, (step) => step.stage === stage && due.includes(step), {
    status: 'compensating',
    failures: 0,
  });
}

export function changeSteps(
  saga: SagaRecord,
  matches: (step: StepRecord, index: number) => boolean,
  change: Partial<StepRecord>,
): SagaRecord {
  return { ...saga, steps: saga.steps.map((step, index) => (matches(step, index) ? { ...step, ...change } : step)) };
}

function has({ steps }: SagaRecord, status: StepStatus): boolean {
  return steps.some((step) => step.status === status);
}
