/** Durable workflows: `import * as workflow from 'troupe/workflow'`. */
export type { SqlTransaction } from '@troupe/entity/extension';
export { type RetryOptions, StepRejection } from '@troupe/service-kit/internal';
export type { BeginOptions, SendOptions } from './call-options.ts';
export { defineWorkflow } from './define-workflow.ts';
export type {
  AnyWorkflow,
  ChildOptions,
  CompensationContext,
  Flow,
  StepAttempt,
  StepContext,
  StepOptions,
  UndoOptions,
  WaitOptions,
  Workflow,
} from './flow.ts';
export { beginWorkflow, sendEvent } from './from-entity.ts';
export type { WorkflowOf, Workflows } from './handle.ts';
export type { HistoryEntry, RunError } from './history.ts';
export type { ListOptions } from './listing.ts';
export type { ConcurrencyOptions, WorkflowOptions } from './options.ts';
export type { PendingOperation, RunInfo, RunStatus } from './run-state.ts';
export type { SavedRun } from './saved-runs.ts';
export type { Schedule, ScheduleInfo } from './schedules.ts';
export { type AttachOptions, attach, type StartOptions, start } from './start.ts';
