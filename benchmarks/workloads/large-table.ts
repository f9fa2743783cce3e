import { type Bench, timed } from '../harness/outcome.ts';
import { quantile } from '../harness/statistics.ts';
import { cost, rate, type Workload } from './workload.ts';

export const TABLE_ROWS = 200_000;
const IN_FLIGHT = 16;
/** PBFT takes a checkpoint after at most this many batches. Raft is set to take a snapshot as often. */
export const BATCHES_PER_SNAPSHOT = 4_096;

/** Small writes to a large `replicated` table, with the pauses for its checkpoints. */
export const LARGE_TABLE: Workload = {
  name: 'large-table',
  about: `Calls that each change one of ${TABLE_ROWS.toLocaleString('en')} rows of a replicated table on disk, ${IN_FLIGHT} in flight. Every sample includes a snapshot, which Raft is set to take as often as PBFT.`,
  results: [rate('large-table', 'calls/s'), cost('large-table-p99.9', 'ms'), cost('large-table-longest', 'ms')],
  // A sample is longer than that even if every batch is full, so that calls have to wait for a snapshot.
  count: (BATCHES_PER_SNAPSHOT + 4) * IN_FLIGHT,
  fixed: true,
  samplesMax: 3,
  isSlow: true,
};

/** @param visit changes one row, and resolves with the number of such calls so far */
export function largeTableBench(visit: () => Promise<number>, close: () => Promise<void>): Bench {
  let counted = 0;
  const run: Bench['run'] = async (count) => {
    const before = counted;
    counted += count;
    const latencies = new Float64Array(count);
    let sent = 0;
    let sum = 0;
    const loop = async (): Promise<void> => {
      while (sent < count) {
        const number = sent++;
        const started = performance.now();
        const answer = await visit();
        sum += answer - before;
        latencies[number] = performance.now() - started;
      }
    };
    const work = (): Promise<unknown> => Promise.all(Array.from({ length: IN_FLIGHT }, loop));
    const outcome = await timed(count, work, () => (sum === (count * (count + 1)) / 2 ? count : 0));
    const figures = { 'large-table-p99.9': quantile(latencies, 0.999), 'large-table-longest': quantile(latencies, 1) };
    return { ...outcome, figures };
  };
  return { run, warm: run, close };
}
