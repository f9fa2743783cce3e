/** The structure of a saga as plain data: its steps, their order, and their timeouts and retry policies. */
import type { RetryPolicy } from '@troupe/protocol/internal';

/** One step of a plan. */
export interface StepPlan {
  readonly name: string;
  /** Stages run in ascending order. Steps in the same stage run in parallel. */
  readonly stage: number;
  readonly action: RetryPolicy;
  /** `null` if the step has nothing to undo. */
  readonly compensation: RetryPolicy | null;
}

/** One version of a saga's definition. */
export interface SagaPlan {
  readonly version: number;
  /** The steps, sorted by stage. */
  readonly steps: readonly StepPlan[];
}
