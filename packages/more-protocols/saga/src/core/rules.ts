/** The safety decisions of the orchestrator. Each injected bug replaces one of them. */
import type { StepRecord } from './record.ts';

/** The decisions that keep a saga atomic. */
export interface SagaRules {
  /** Returns the idempotency key of a step. It must be the same for all attempts, and for the compensation. */
  keyOf(id: string, step: string, attempt: number): string;
  /**
   * Returns whether a rejection proves that the action had no effect. An earlier attempt may still take effect if it
   * failed, or if an earlier orchestrator made it.
   */
  provesNoEffect(step: StepRecord, isResumed: boolean): boolean;
  /** Returns whether the step's action may have taken effect and has not been undone. */
  needsCompensation(step: StepRecord): boolean;
  /** Chooses the stage to compensate next from those that need it. */
  nextToCompensate(stages: readonly number[]): number;
  /** Returns the status of a step whose compensation has used up its attempts. */
  afterLastCompensation(): 'parked' | 'compensated';
}

/** The rules that ship. */
export const SAGA_RULES: SagaRules = {
  // A step's name contains no slash, so different steps never share a key.
  keyOf: (id, step) => `${id}/${step}`,
  provesNoEffect: (step, isResumed) => step.failures === 0 && !isResumed,
  needsCompensation: ({ status, hasCompensation }) =>
    hasCompensation && (status === 'completed' || status === 'failed'),
  nextToCompensate: (stages) => Math.max(...stages),
  afterLastCompensation: () => 'parked',
};
