/** Defines the benchmarks that `troupe bench` runs. */

export * from '@troupe/bench';
