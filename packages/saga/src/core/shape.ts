/** The types of the orchestrator core. */
import type { RequestId, Shape } from '@troupe/protocol';
import type { SagaErrorCode } from './errors.ts';
import type { SagaPlan } from './plan.ts';
import type { SagaRecord, SagaStatus, StepError } from './record.ts';
import type { AttemptOutcome } from './transitions.ts';

/** The options of the orchestrator core. */
export interface OrchestratorOptions {
  /** The versions of the definition. New sagas use the first. */
  readonly plans: readonly SagaPlan[];
  /** The maximum number of running, compensating and failed sagas. Further starts are rejected. */
  readonly unfinishedMax: number;
  /** How many completed and compensated sagas are kept. The oldest are forgotten. */
  readonly finishedMax: number;
}

/** A request to the orchestrator. */
export type SagaRequest =
  /** Starts a saga, unless one with this id exists. */
  | { readonly kind: 'start'; readonly id: string; readonly data: Uint8Array }
  /** Retries a parked compensation, or records that an operator has done it. A `step` of `null` means all of them. */
  | { readonly kind: 'retry' | 'resolve'; readonly id: string; readonly step: string | null };

/** The reply to a request. `stored` is sent once the change is durable. */
export type SagaReply = { readonly kind: 'stored' } | { readonly kind: 'rejected'; readonly code: SagaErrorCode };

/** Whether an attempt runs a step's action or its compensation. */
export type Phase = 'action' | 'compensation';

/** A change to a saga. It is reported after it is durable. `at` and `duration` are in ticks. */
export type SagaEvent = { readonly id: string; readonly at: number } & (
  | { readonly kind: 'started' }
  /** An orchestrator found the saga in the log and continues it. */
  | { readonly kind: 'resumed' }
  | { readonly kind: 'status-changed'; readonly status: SagaStatus }
  | {
      readonly kind: 'attempt-ended';
      readonly step: string;
      readonly phase: Phase;
      readonly attempt: number;
      readonly duration: number;
      /** `null` if the attempt succeeded. */
      readonly error: StepError | null;
    }
);

/** Asks the host to run an action or a compensation. The host replies with an `AttemptOutcome`. */
export interface Invocation {
  readonly kind: 'invoke';
  readonly saga: SagaRecord;
  /** The index of the step. */
  readonly step: number;
  readonly phase: Phase;
  /** The idempotency key. */
  readonly key: string;
  /** One more than the number of failed attempts. */
  readonly attempt: number;
}

/** Replaces the record of a saga, or removes it if `saga` is `null`. */
export interface SagaWrite {
  readonly id: string;
  readonly saga: SagaRecord | null;
}

/** An attempt in flight, or the delay before the next one. Its ticket names both its timer and its invocation. */
export interface Activity {
  readonly id: string;
  readonly step: number;
  readonly kind: Phase | 'backoff';
  readonly since: number;
}

/** A saga in the orchestrator's memory. */
export interface SagaRun {
  /** The latest record, which may not be durable yet. */
  latest: SagaRecord;
  /** The latest durable record. Only this one may be shown to callers. */
  stored: SagaRecord | undefined;
  /** The token of the write of `latest`. */
  write: number;
  /** The ticket of each step's activity. */
  readonly tickets: (number | undefined)[];
  /** The steps that were running when this orchestrator took over. */
  readonly resumed: readonly number[];
}

/** A write in flight, with the events and the replies that wait for it. */
export interface PendingWrite extends SagaWrite {
  readonly events: readonly SagaEvent[];
  readonly requests: RequestId[];
}

/** The state of the orchestrator core. */
export interface OrchestratorState {
  readonly options: OrchestratorOptions;
  readonly runs: Map<string, SagaRun>;
  /** The ids of the finished sagas in `runs`, oldest first. */
  readonly finished: Set<string>;
  readonly activities: Map<number, Activity>;
  readonly writes: Map<number, PendingWrite>;
  nextTicket: number;
  /** Set when a write has failed. The host must load the log into a new orchestrator. */
  isHalted: boolean;
}

/** The shape of the orchestrator core. */
export type Orchestrator = Shape<{
  Options: OrchestratorOptions;
  Durable: Map<string, SagaRecord>;
  State: OrchestratorState;
  Timer: number;
  Token: number;
  Record: SagaWrite;
  Request: SagaRequest;
  Reply: SagaReply;
  Indication: SagaEvent;
  /** `abort` names the token of an invocation that has timed out. */
  LowerRequest: Invocation | { readonly kind: 'abort'; readonly token: number };
  LowerReply: AttemptOutcome;
}>;
