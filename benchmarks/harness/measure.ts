import type { Result, Workload } from '../workloads/workload.ts';
import type { Bench, Outcome } from './outcome.ts';

/** How much time a measurement may take: the difference between a quick run and a full one. */
export interface Effort {
  readonly settleMilliseconds: number;
  readonly warmupMilliseconds: number;
  /** At most, for a workload that is warm only after so many operations. */
  readonly slowWarmupMilliseconds: number;
  readonly sampleMilliseconds: number;
  readonly samples: number;
  /** Samples of a workload of which each is one draw. */
  readonly draws: number;
  /** A child process that works for longer at a time is ended, and its result is an error. */
  readonly timeoutMilliseconds: number;
}

const QUICK: Effort = {
  settleMilliseconds: 1_000,
  warmupMilliseconds: 300,
  slowWarmupMilliseconds: 1_000,
  sampleMilliseconds: 100,
  samples: 3,
  draws: 3,
  // An exploration is whole or not at all: four of them take 20 s and more on a slow machine.
  timeoutMilliseconds: 60_000,
};

/** Of a quick run that is late, as on a machine with slow days. */
const HASTY: Effort = {
  ...QUICK,
  settleMilliseconds: 200,
  warmupMilliseconds: 100,
  slowWarmupMilliseconds: 100,
  sampleMilliseconds: 50,
  // A workload of a fixed size is shorter by nothing else.
  samples: 2,
  draws: 2,
};
/** Of the 90 seconds that a suite may take; the rest is for its start, its end, and what a slow machine takes besides measuring. */
const QUICK_SUITE_MILLISECONDS = 78_000;

/** Of the job with which this share of a quick suite is done; it begins after so many milliseconds. */
export const quickEffort = (share: number, milliseconds: number): Effort =>
  milliseconds > share * QUICK_SUITE_MILLISECONDS ? HASTY : QUICK;

export const FULL: Effort = {
  settleMilliseconds: 2_000,
  warmupMilliseconds: 1_000,
  slowWarmupMilliseconds: 40_000,
  sampleMilliseconds: 400,
  samples: 9,
  draws: 50,
  timeoutMilliseconds: 120_000,
};

const COUNT_FIRST = 500;
const COUNT_GROWTH = 4;
/** Operations a round of a warm-up that is no run. */
const COUNT_WARM_MAX = 100_000;

/**
 * Runs a prepared workload until it is warm, then takes the samples.
 * A sample is of the workload's own size, or of as many operations as fit into a sample's time where the subject is slow.
 *
 * @param turn lets other subjects work, and resolves when this one may again
 * @throws Error when a run handled another number of operations than it sent
 */
export async function measure(
  bench: Bench,
  workload: Workload,
  effort: Effort,
  turn?: () => Promise<void>,
): Promise<readonly Outcome[]> {
  const { warmsAfter = 0 } = workload;
  await bench.settle?.(effort.settleMilliseconds);
  if (bench.warm !== undefined) await warmUp((count) => bench.warm!(count), COUNT_WARM_MAX, effort, warmsAfter);
  const count =
    workload.fixed === true
      ? workload.count
      : await warmUp((each) => bench.run(each), workload.count, effort, warmsAfter);
  const outcomes: Outcome[] = [];
  const samples = workload.isDraw === true ? effort.draws : effort.samples;
  // A collection that is forced drops the hidden classes of which no object lives just then, and with them the optimized code that
  // knew them; those that come by themselves keep both. What was made warm would be compiled anew within each sample.
  const isCold = workload.fixed === true && bench.warm === undefined;
  for (let sample = 0; sample < samples; sample++) {
    if (workload.alternates === true) await turn?.();
    if (isCold) globalThis.gc?.();
    outcomes.push(verified(await bench.run(count)));
  }
  return outcomes;
}

/** The figure of one result in one outcome: what the subject reported under its name, else its rate. */
export function figure(outcome: Outcome, result: Result): number {
  const reported = outcome.figures?.[result.name];
  if (reported !== undefined) return reported;
  if (result.better === 'lower') throw new Error(`Expected the subject to report ${result.name}, got no such figure`);
  return (outcome.handled * 1_000) / outcome.milliseconds;
}

/** @returns how many operations fit into a sample's time, at most `countMax` */
async function warmUp(run: Bench['run'], countMax: number, effort: Effort, warmsAfter: number): Promise<number> {
  let count = Math.min(COUNT_FIRST, countMax);
  for (let spent = 0, done = 0; ; ) {
    const outcome = verified(await run(count));
    spent += outcome.milliseconds;
    done += outcome.sent;
    const perSample = Math.floor((count * effort.sampleMilliseconds) / Math.max(outcome.milliseconds, 0.01));
    const fitting = Math.max(1, Math.min(countMax, perSample));
    if (spent >= (done < warmsAfter ? effort.slowWarmupMilliseconds : effort.warmupMilliseconds)) return fitting;
    count = Math.min(fitting, count * COUNT_GROWTH);
  }
}

function verified(outcome: Outcome): Outcome {
  if (outcome.handled !== outcome.sent || outcome.sent === 0) {
    throw new Error(`Expected ${outcome.sent} operations to be handled, got ${outcome.handled}`);
  }
  return outcome;
}
