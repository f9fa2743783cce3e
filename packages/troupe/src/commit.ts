/** Atomic commitment across nodes, and its simulation. */

export * from '@troupe/commit/service';
export { type CommitObserved, default as twoPhaseCommitSimulation } from '@troupe/commit/sim';
export type {} from './common-types.ts';
