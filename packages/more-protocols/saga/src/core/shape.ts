/** The types of the orchestrator core. */
import type { RequestId, Shape } from '@troupe/protocol';
import type { RecoveryTiming } from '@troupe/protocol/internal';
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
  /** The text before the id in idempotency keys. A log that holds sagas keeps their prefix instead. @default '' */
  readonly keyPrefix?: string;
  /** @default the times for ticks of one millisecond */
  readonly timing?: RecoveryTiming;
}

/** A request to the orchestrator. */
export type SagaRequest =
  /**
   * Starts a saga, unless one with this id exists. A request that may have arrived before has `firstSentAt`, and is
   * rejected if its saga may have finished and been forgotten since then.
   */
  | { readonly kind: 'start'; readonly id: string; readonly data: Uint8Array; readonly firstSentAt?: number }
  /** Gives up the actions of a saga that has not completed, and compensates. */
  | { readonly kind: 'cancel'; readonly id: string }
  /** Retries a parked step, or records that an operator has undone it. A `step` of `null` means all of them. */
  | { readonly kind: 'retry' | 'resolve'; readonly id: string; readonly step: string | null };

/**
 * Reports the phase of a graceful stop, and has no reply. From `draining` on, errors and timeouts interrupt an attempt
 * without using it up. From `stopping` on, rejections do too. `stopped` interrupts all attempts, and begins no more.
 */
export interface ShutdownRequest {
  readonly kind: 'shutdown';
  readonly phase: 'draining' | 'stopping' | 'stopped';
}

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

/** Asks the host to abort the invocation with this token. Only after `cancel` must the host still report its end. */
export type Abort = { readonly kind: 'abort'; readonly token: number } & (
  | { readonly reason: 'timeout' | 'cancel' }
  /** The saga with this id makes no more progress under this orchestrator. */
  | { readonly reason: 'shutdown'; readonly id: string }
);

/** Replaces the record of a saga, or removes it if `saga` is `null`. */
export interface SagaWrite {
  readonly id: string;
  readonly saga: SagaRecord | null;
}

/** An attempt in flight, or the wait for the next one. Its ticket names both its timer and its invocation. */
export interface Activity {
  readonly id: string;
  readonly step: number;
  readonly kind: Phase | 'backoff' | 'suspect';
  readonly since: number;
  /** Whether its timer is the timeout. Earlier timers store the attempt's progress. */
  isLastTimer: boolean;
  /** Set for an action that `cancel` has aborted. Only its end matters, and not its outcome. */
  isCancelled?: true;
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
  /** The steps that were running or parked when this orchestrator took over. */
  resumed: readonly number[];
}

/** A write in flight, with the events and the replies that wait for it. */
export interface PendingWrite extends SagaWrite {
  readonly events: readonly SagaEvent[];
  readonly requests: RequestId[];
  /** The cancellations whose reply depends on this record. */
  cancels: RequestId[] | null;
}

/** The state of the orchestrator core. */
export interface OrchestratorState {
  readonly options: OrchestratorOptions;
  readonly timing: RecoveryTiming;
  /** The prefix of the idempotency keys of new sagas. */
  readonly keyPrefix: string;
  readonly runs: Map<string, SagaRun>;
  /** The ids of the finished sagas in `runs`, oldest first. */
  readonly finished: Set<string>;
  /** The ids of the unfinished sagas whose version has no plan. */
  readonly setAside: Set<string>;
  readonly activities: Map<number, Activity>;
  /** The suspects that run first after repeated crashes. */
  onProbation: Activity[];
  readonly writes: Map<number, PendingWrite>;
  nextTicket: number;
  shutdown: ShutdownRequest['phase'] | null;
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
  Request: SagaRequest | ShutdownRequest;
  Reply: SagaReply;
  Indication: SagaEvent;
  LowerRequest: Invocation | Abort;
  LowerReply: AttemptOutcome;
}>;
