export {
  type Benchmark,
  type BenchmarkOperation,
  type BenchmarkSetup,
  type BenchmarkTotals,
  defineBenchmark,
} from './benchmark.ts';
