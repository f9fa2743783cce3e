/** Links, failure detectors, broadcast and consensus, as composable protocol cores. */

export * from '@troupe/broadcast';
export type {} from './common-types.ts';
