/** Links, failure detectors, broadcast and consensus, as composable protocol cores. */

export * from '@troupe/broadcast';
