export { WAITING_MAX } from './coordinator.ts';
export type {
  CommitDurable,
  CommitIndication,
  CommitMessage,
  CommitRecord,
  CommitReply,
  CommitRequest,
  Decision,
  RefusalReason,
  Vote,
} from './messages.ts';
export type { CommitOptions, CommitState, CoordinatorState, ParticipantState, TwoPhaseCommit } from './state.ts';
export { type StorePart, TransactionBuffer, type Versioned } from './store/transaction-buffer.ts';
export {
  CONFLICT,
  type StoreAnswer,
  type StoreQuery,
  type StoreState,
  transactionalStore,
} from './store/transactional-store.ts';
export {
  type ThreePhase,
  type ThreePhaseCommit,
  type ThreePhaseMessage,
  type ThreePhaseOptions,
  type ThreePhaseState,
  threePhaseCommit,
} from './three-phase/three-phase-commit.ts';
export {
  type AbortCause,
  type CoordinatorCall,
  type CoordinatorOptions,
  type RunReply,
  type RunRequest,
  type TransactionCoordinator,
  transactionCoordinator,
} from './transactions/coordinator.ts';
export {
  type DecisionAnswer,
  type DecisionCommand,
  type DecisionLogState,
  type DecisionQuery,
  type DecisionResult,
  decisionLog,
  type OpenTransaction,
} from './transactions/decision-log.ts';
export type { TransactionId } from './transactions/horizon.ts';
export type {
  CommitProtocol,
  ParticipantReply,
  ParticipantReport,
  ParticipantRequest,
} from './transactions/messages.ts';
export { type TransactionParticipant, transactionParticipant } from './transactions/participant.ts';
export { COMMIT_DEFAULTS, twoPhaseCommit } from './two-phase-commit.ts';
