/** A saga as callers see it: its record with the values decoded. */
import type { SagaRecord, SagaStatus, StepError, StepRecord, StepStatus } from '../index.ts';
import { decodeValue } from './values.ts';

/** The state of one step. */
export interface StepInfo {
  readonly name: string;
  readonly status: StepStatus;
  /** The failed attempts of the action or, once compensation has begun, of the compensation. */
  readonly failures: number;
  /** The latest failure of the action or the compensation. */
  readonly error: StepError | null;
  /** When the next attempt is due. It is present only during a backoff delay. @units milliseconds since 1970 */
  readonly retryAt?: number;
}

/** The durable state of a saga. Check `status` to narrow the type of `results`. */
export type SagaInfo<Data, Results> = {
  readonly id: string;
  /** The version of the definition that the saga started with. */
  readonly version: number;
  readonly data: Data;
  readonly steps: readonly StepInfo[];
  /** The failure that started the compensation. */
  readonly failure: (StepError & { readonly step: string }) | null;
  /** @units milliseconds since 1970 */
  readonly startedAt: number;
  /** @units milliseconds since 1970 */
  readonly updatedAt: number;
} & (
  | { readonly status: 'completed'; readonly results: Results }
  | { readonly status: Exclude<SagaStatus, 'completed'>; readonly results: Partial<Results> }
);

export function infoOf<Data, Results>(saga: SagaRecord): SagaInfo<Data, Results> {
  const { id, version, status, failure, startedAt, updatedAt } = saga;
  const [data, results, steps] = [decodeValue(saga.data), resultsOf(saga.steps), saga.steps.map(stepInfoOf)];
  return { id, version, status, data, failure, startedAt, updatedAt, steps, results } as SagaInfo<Data, Results>;
}

function stepInfoOf({ name, status, failures, error, progress }: StepRecord): StepInfo {
  const retryAt = progress?.retryAt;
  return retryAt ? { name, status, failures, error, retryAt } : { name, status, failures, error };
}

/** Returns the results by step name. Steps that have no result are left out. */
export function resultsOf(steps: readonly StepRecord[]): Record<string, unknown> {
  const withResult = steps.filter(({ result }) => result !== null);
  return Object.fromEntries(withResult.map(({ name, result }) => [name, decodeValue(result)]));
}
