/** Defines the benchmarks that `troupe bench` runs. */

export {
  type Benchmark,
  type BenchmarkOperation,
  type BenchmarkSetup,
  type BenchmarkTotals,
  defineBenchmark,
} from '@troupe/bench';
