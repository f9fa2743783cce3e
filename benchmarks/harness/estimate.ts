/** Estimates the time of a run from the warm-up and the samples of its jobs. */
import { type Effort, effortOf } from './measure.ts';
import type { Options } from './options.ts';
import { heats, type Job } from './plan.ts';

/** A typical time to start a job's process, prepare its subject and close it. */
const SETUP_MILLISECONDS = 3_000;
/** A typical sample of a workload with a fixed size, which the harness cannot shorten. */
const FIXED_SAMPLE_MILLISECONDS = 1_200;
/** The typical share of its longest warm-up that a workload with `warmsAfter` uses. */
const SLOW_WARMUP_SHARE = 0.6;

/** Returns the line that tells the user how long the jobs will take. */
export function estimate(jobs: readonly Job[], options: Options): string {
  const effort = effortOf(options, 1, 0);
  const seconds = Math.round(jobs.reduce((sum, job) => sum + millisecondsOf(job, effort), 0) / 1_000);
  const time = seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`;
  const { length } = heats(jobs);
  return `Estimated time: about ${time}, for ${length} ${length === 1 ? 'workload' : 'workloads'}.`;
}

function millisecondsOf({ workload }: Job, effort: Effort): number {
  const samples = workload.isDraw === true ? effort.draws : effort.samples;
  if (workload.fixed === true) return SETUP_MILLISECONDS + samples * FIXED_SAMPLE_MILLISECONDS;
  const warmup =
    workload.warmsAfter === undefined ? effort.warmupMilliseconds : effort.slowWarmupMilliseconds * SLOW_WARMUP_SHARE;
  return SETUP_MILLISECONDS + warmup + samples * effort.sampleMilliseconds;
}
