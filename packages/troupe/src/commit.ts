/** Atomic commitment across nodes, and its simulation. */

export * from '@troupe/commit/service';
export type {} from './common-types.ts';
