export type { AttemptProgress, RecoveryTiming, RetryPolicy } from '@troupe/protocol/internal';
export { applyOnce, type Barrier, type BarrierEntry, compensateOnce, pruneBarrier } from './core/barrier.ts';
export { SAGA_ERRORS, type SagaErrorCode } from './core/errors.ts';
export { orchestrator } from './core/orchestrator.ts';
export type { SagaPlan, StepPlan } from './core/plan.ts';
export {
  isFinished,
  SAGA_STATUSES,
  type SagaRecord,
  type SagaStatus,
  type StepError,
  type StepRecord,
  type StepStatus,
} from './core/record.ts';
export { decodeWrite, encodeWrite } from './core/record-format.ts';
export { SAGA_RULES, type SagaRules } from './core/rules.ts';
export type {
  Abort,
  Invocation,
  Orchestrator,
  OrchestratorOptions,
  OrchestratorState,
  Phase,
  SagaEvent,
  SagaReply,
  SagaRequest,
  SagaWrite,
  ShutdownRequest,
} from './core/shape.ts';
export { applyToSharedLog, createSharedLog, type SharedLog, type SharedLogCommand } from './core/shared-log.ts';
export type { AttemptOutcome } from './core/transitions.ts';
