export { tryRun } from './preflight.ts';
export { type RunState, STATUSES } from './run-state.ts';
export { savedRuns } from './saved-runs.ts';
export { workflowPart } from './start.ts';
