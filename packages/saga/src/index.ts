export { applyOnce, type Barrier, type BarrierEntry, compensateOnce, pruneBarrier } from './barrier.ts';
export { SAGA_ERRORS, type SagaErrorCode } from './errors.ts';
export { orchestrator } from './orchestrator.ts';
export type { RetryPolicy, SagaPlan, StepPlan } from './plan.ts';
export {
  isFinished,
  SAGA_STATUSES,
  type SagaRecord,
  type SagaStatus,
  type StepError,
  type StepRecord,
  type StepStatus,
} from './record.ts';
export { decodeWrite, encodeWrite } from './record-format.ts';
export { SAGA_RULES, type SagaRules } from './rules.ts';
export type {
  Invocation,
  Orchestrator,
  OrchestratorOptions,
  OrchestratorState,
  Phase,
  SagaEvent,
  SagaReply,
  SagaRequest,
  SagaWrite,
} from './shape.ts';
export { applyToSharedLog, createSharedLog, type SharedLog, type SharedLogCommand } from './shared-log.ts';
export type { AttemptOutcome } from './transitions.ts';
