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
  const steps = saga.steps.map(({ name, status, failures, error }) => ({ name, status, failures, error }));
  return { ...saga, data: decodeValue(saga.data), results: resultsOf(saga.steps), steps } as SagaInfo<Data, Results>;
}

/** Returns the results by step name. Steps that have no result are left out. */
export function resultsOf(steps: readonly StepRecord[]): Record<string, unknown> {
  const withResult = steps.filter(({ result }) => result !== null);
  return Object.fromEntries(withResult.map(({ name, result }) => [name, decodeValue(result)]));
}
