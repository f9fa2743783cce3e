/** Workloads with their checkers, which simulate or benchmark a protocol from `troupe/compose`. */

export * from '@troupe/compose/sim';
