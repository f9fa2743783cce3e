/** Atomic commitment across nodes, and its simulation. */

export * from '@troupe/services/commit';
export { type CommitObserved, default as twoPhaseCommitSimulation } from '@troupe/simulations/commit';
