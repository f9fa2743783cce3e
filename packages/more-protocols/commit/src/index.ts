export type {
  CommitDurable,
  CommitIndication,
  CommitMessage,
  CommitRecord,
  CommitReply,
  CommitRequest,
  Decision,
  OutcomeReply,
  RefusalReason,
  RejectedReply,
  Vote,
  VotedReply,
} from './core/messages.ts';
export type { CommitOptions, CommitState, CoordinatorState, ParticipantState, TwoPhaseCommit } from './core/state.ts';
export { type StorePart, TransactionBuffer, type Versioned } from './core/store/transaction-buffer.ts';
export {
  CONFLICT,
  type StoreAnswer,
  type StoreQuery,
  type StoreState,
  transactionalStore,
} from './core/store/transactional-store.ts';
export {
  type ThreePhase,
  type ThreePhaseCommit,
  type ThreePhaseMessage,
  type ThreePhaseOptions,
  type ThreePhaseState,
  threePhaseCommit,
} from './core/three-phase/three-phase-commit.ts';
export {
  type AbortCause,
  type CancelRequest,
  type CoordinatorCall,
  type CoordinatorOptions,
  type RunReply,
  type RunRequest,
  type TransactionCoordinator,
  transactionCoordinator,
} from './core/transactions/coordinator.ts';
export {
  type DecisionAnswer,
  type DecisionCommand,
  type DecisionLogState,
  type DecisionQuery,
  type DecisionResult,
  decisionLog,
  type OpenTransaction,
} from './core/transactions/decision-log.ts';
export type { TransactionId } from './core/transactions/horizon.ts';
export type {
  CommitProtocol,
  ParticipantReply,
  ParticipantReport,
  ParticipantRequest,
} from './core/transactions/messages.ts';
export { type TransactionParticipant, transactionParticipant } from './core/transactions/participant.ts';
export { COMMIT_DEFAULTS, twoPhaseCommit } from './core/two-phase-commit.ts';
