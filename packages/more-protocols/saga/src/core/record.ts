/** The stored state of one saga. Records are immutable: every change produces a new record that replaces the old one. */
import { type ErrorKind, TroupeError } from '@troupe/protocol';
import type { AttemptProgress } from '@troupe/protocol/internal';
import type { SagaPlan } from './plan.ts';

/** The statuses of a saga. Stored records refer to them by index, so the order must not change. */
export const SAGA_STATUSES = ['running', 'completed', 'compensating', 'compensated', 'failed'] as const;

/** The status of a saga. `failed` means that a step is parked until an operator retries or resolves it. */
export type SagaStatus = (typeof SAGA_STATUSES)[number];

/** The statuses of a step. Stored records refer to them by index, so the order must not change. */
export const STEP_STATUSES = [
  'pending',
  'running',
  'completed',
  'rejected',
  'failed',
  'compensating',
  'compensated',
  'parked',
] as const;

/** The status of a step. A `rejected` action had no effect. A `failed` action may have had one. */
export type StepStatus = (typeof STEP_STATUSES)[number];

/** Why an attempt failed. */
export interface StepError {
  readonly message: string;
  /** The error's `code`, if it had one. */
  readonly code: string | null;
  /** The error's `name`, unless that is `Error`. */
  readonly name?: string;
  /** The `kind` of an error of Troupe. */
  readonly kind?: ErrorKind;
  /** Up to 16 other properties that are numbers, booleans or strings of up to 200 characters, such as `status`. */
  readonly fields?: Readonly<Record<string, string | number | boolean>>;
  /** The error's stack trace, if it had one. */
  readonly stack?: string;
  /** The error's `cause`, if it had one. */
  readonly cause?: StepError;
}

/** The stored state of one step. */
export interface StepRecord {
  readonly name: string;
  readonly stage: number;
  readonly hasCompensation: boolean;
  readonly status: StepStatus;
  /** The failed attempts of the action or, once compensation has begun, of the compensation. */
  readonly failures: number;
  /** The encoded result of the action, or `null` if there is none. */
  readonly result: Uint8Array | null;
  /** The latest failure of the action or the compensation. */
  readonly error: StepError | null;
  /** The progress of the current attempt. Without it, a running or compensating step has just begun an attempt. */
  readonly progress?: AttemptProgress | null;
}

/** The stored state of one saga. */
export interface SagaRecord {
  readonly id: string;
  /** The version of the definition that the saga started with. */
  readonly version: number;
  readonly status: SagaStatus;
  /** The encoded input. */
  readonly data: Uint8Array;
  readonly steps: readonly StepRecord[];
  /** The failure that started the compensation. */
  readonly failure: (StepError & { readonly step: string }) | null;
  readonly startedAt: number;
  readonly updatedAt: number;
  /** The text before the id in this saga's idempotency keys. */
  readonly keyPrefix?: string;
}

/** Returns whether a saga with this status can never change again. A `failed` saga can, when it is retried. */
export function isFinished(status: SagaStatus): boolean {
  return status === 'completed' || status === 'compensated';
}

/** Returns whether a step has an attempt in flight, or waits for one. */
export function isActive({ status }: StepRecord): boolean {
  return status === 'running' || status === 'compensating';
}

/** Returns the record of a saga in which no step has started. */
export function newRecord(
  id: string,
  data: Uint8Array,
  { version, steps }: SagaPlan,
  now: number,
  keyPrefix = '',
): SagaRecord {
  return {
    id,
    version,
    status: 'running',
    data,
    steps: steps.map(({ name, stage, compensation }) => ({
      name,
      stage,
      hasCompensation: compensation !== null,
      status: 'pending',
      failures: 0,
      result: null,
      error: null,
      progress: null,
    })),
    failure: null,
    startedAt: now,
    updatedAt: now,
    keyPrefix,
  };
}

/**
 * Checks that an unfinished saga can continue with the plan of its version. Timeouts and retry policies may have changed.
 *
 * @throws TROUPE_SAGA_DEFINITION_CHANGED if the plan has other steps or another order.
 */
export function mustMatchPlan({ id, version, steps }: SagaRecord, plan: SagaPlan): void {
  const stored = outline(steps);
  const defined = outline(plan.steps.map((step) => ({ ...step, hasCompensation: step.compensation !== null })));
  if (stored === defined) return;
  throw new TroupeError(
    'TROUPE_SAGA_DEFINITION_CHANGED',
    `Cannot resume the saga '${id}': it started with version ${version} and the steps ${stored}, but that version now has the steps ${defined}. Give the new steps a new version, and keep the old ones in 'previous'.`,
    { data: { id, version, stored, defined } },
  );
}

/** Describes the structure, as in `"a" (with compensation) -> "b" + "c"`. */
function outline(steps: readonly Pick<StepRecord, 'name' | 'stage' | 'hasCompensation'>[]): string {
  const parts = steps.map(({ name, stage, hasCompensation }, index) => {
    const separator = index === 0 ? '' : stage === steps[index - 1]?.stage ? ' + ' : ' -> ';
    return `${separator}${JSON.stringify(name)}${hasCompensation ? ' (with compensation)' : ''}`;
  });
  return parts.join('');
}
