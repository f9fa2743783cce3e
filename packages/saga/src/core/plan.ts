/** The structure of a saga as plain data: its steps, their order, and their timeouts and retry policies. */

/** The timeout and retries of an action or a compensation. Times are in ticks. */
export interface RetryPolicy {
  /** How long one attempt may take. `Infinity` disables the timeout. */
  readonly timeout: number;
  /** The number of failed attempts after which the orchestrator gives up. */
  readonly attempts: number;
  /** The delay starts at `min` and is multiplied by `factor` up to `max`. `jitter` is the fraction that is random. */
  readonly backoff: { readonly min: number; readonly max: number; readonly factor: number; readonly jitter: number };
}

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

/** The number of values that the random part of a delay is drawn from. */
export const JITTER_STEPS = 1_024;

/** Returns the delay after a number of failed attempts. `draw` is an integer below `JITTER_STEPS`. */
export function retryDelay({ backoff }: RetryPolicy, failures: number, draw: number): number {
  const { min, max, factor, jitter } = backoff;
  // The power can overflow, and 0 * Infinity is NaN.
  const delay = min === 0 ? 0 : Math.min(max, min * factor ** (failures - 1));
  return Math.ceil(delay * (1 - (jitter * draw) / JITTER_STEPS));
}
