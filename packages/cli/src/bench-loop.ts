/** The measuring loop of `troupe bench WORKLOAD`. Each caller starts an operation when its previous one has finished. */

import { createHistogram } from 'node:perf_hooks';

/** The length of the warm-up, as a share of the measuring time. */
const WARM_UP_SHARE = 0.2;
const PROGRESS_MILLISECONDS = 1_000;

export interface Operations {
  /** Runs a caller's operation number `count`, which starts at 1. */
  run(caller: number, count: number): Promise<unknown>;
  /** Checks the result of a caller's `count` operations. Returns a description of the problem, if there is one. */
  check(caller: number, count: number): Promise<string | undefined>;
}

export interface LoopOptions {
  readonly seconds: number;
  readonly concurrency: number;
  /** Ends the measurement early. The result is still checked. */
  readonly signal: AbortSignal;
  readonly progress: ((line: string) => void) | undefined;
}

export interface Measurement {
  readonly seconds: number;
  readonly operations: number;
  /** Null, like the latencies, if the run was interrupted before it measured an operation. */
  readonly operationsPerSecond: number | null;
  readonly latencyP50Microseconds: number | null;
  readonly latencyP99Microseconds: number | null;
  /** Why the result is wrong, if it is. */
  readonly problem: string | undefined;
}

/** Warms up, measures, and checks the result. Rejects if an operation fails. */
export async function measureOperations(operations: Operations, options: LoopOptions): Promise<Measurement> {
  const { seconds, concurrency, signal, progress } = options;
  const counts = new Array<number>(concurrency).fill(0);
  const nanoseconds = createHistogram();
  /** Returns the elapsed seconds, including the wait for the last operations. */
  const runFor = async (duration: number): Promise<number> => {
    const start = performance.now();
    let end = start + duration * 1_000;
    const call = async (caller: number): Promise<void> => {
      for (let now = start; now < end && !signal.aborted; ) {
        const before = performance.now();
        const count = (counts[caller] as number) + 1;
        await operations.run(caller, count);
        counts[caller] = count;
        now = performance.now();
        nanoseconds.record(Math.max(1, Math.round((now - before) * 1e6)));
      }
    };
    try {
      await Promise.all(counts.map((_, caller) => call(caller)));
    } finally {
      // After a failure, this stops the other callers.
      end = start;
    }
    return (performance.now() - start) / 1_000;
  };

  progress?.('Warming up');
  await runFor(seconds * WARM_UP_SHARE);
  nanoseconds.reset();
  const start = performance.now();
  const report = (): void =>
    progress?.(`${Math.round((performance.now() - start) / 1_000)} of ${seconds} s, ${nanoseconds.count} operations`);
  const timer = setInterval(report, PROGRESS_MILLISECONDS);
  const elapsed = await runFor(seconds).finally(() => clearInterval(timer));

  progress?.('Checking the result');
  const problems = await Promise.all(
    counts.map((count, caller) => (count === 0 ? undefined : operations.check(caller, count))),
  );
  const { count } = nanoseconds;
  return {
    seconds: elapsed,
    operations: count,
    operationsPerSecond: count === 0 ? null : count / elapsed,
    latencyP50Microseconds: count === 0 ? null : nanoseconds.percentile(50) / 1_000,
    latencyP99Microseconds: count === 0 ? null : nanoseconds.percentile(99) / 1_000,
    problem: problems.find((problem) => problem !== undefined),
  };
}
