export { Execution } from './execution/execution.ts';
export { Operations } from './execution/operations.ts';
export { tryRun } from './preflight.ts';
export { WorkflowNode } from './run/workflow-node.ts';
export { CURRENT_RULES } from './run-rules.ts';
export { type RunState, STATUSES } from './run-state.ts';
export { savedRuns } from './saved-runs.ts';
export { workflowPart } from './start.ts';
