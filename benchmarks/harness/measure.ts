import type { Result, Workload } from '../workloads/workload.ts';
import type { Options } from './options.ts';
import type { Bench, Outcome } from './outcome.ts';

/** How much time a measurement may take: the difference between a quick run and a full one. */
export interface Effort {
  readonly settleMilliseconds: number;
  readonly warmupMilliseconds: number;
  /** The maximum warm-up time for a workload with `warmsAfter`. */
  readonly slowWarmupMilliseconds: number;
  readonly sampleMilliseconds: number;
  readonly samples: number;
  /** The number of samples for a workload with `isDraw`. */
  readonly draws: number;
  /** A child process whose turn takes longer than this is killed and reported as failed. */
  readonly timeoutMilliseconds: number;
}

const QUICK: Effort = {
  settleMilliseconds: 1_000,
  warmupMilliseconds: 300,
  slowWarmupMilliseconds: 1_000,
  sampleMilliseconds: 100,
  samples: 3,
  draws: 3,
  // An exploration cannot be shortened, and four of them can take over 20 s on a slow machine.
  timeoutMilliseconds: 60_000,
};

/** The effort of a quick run that is behind schedule. */
const HASTY: Effort = {
  ...QUICK,
  settleMilliseconds: 200,
  warmupMilliseconds: 100,
  slowWarmupMilliseconds: 100,
  sampleMilliseconds: 50,
  // Taking fewer samples is the only way to shorten a fixed-size workload.
  samples: 2,
  draws: 2,
};

/** Shows that a workload runs. Its figure means nothing. */
export const SMOKE: Effort = { ...HASTY, samples: 1, draws: 1 };

/** The measuring budget within a quick suite's 90 seconds. The rest is for startup, shutdown and overhead. */
const QUICK_SUITE_MILLISECONDS = 78_000;

/**
 * Returns the effort for a job that starts `milliseconds` into a quick suite and completes the fraction `share` of it.
 */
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

/** Returns the effort that the options ask for. `share` and `milliseconds` are those of `quickEffort`. */
export function effortOf(
  { quick, smoke }: Pick<Options, 'quick' | 'smoke'>,
  share: number,
  milliseconds: number,
): Effort {
  if (smoke) return SMOKE;
  return quick ? quickEffort(share, milliseconds) : FULL;
}

/** More than one, so that a subject's deferred work, such as a checkpoint, mostly falls into its own samples. */
const SAMPLES_PER_TURN = 3;
/** A longer warm-up takes several turns. Otherwise the first subject would be idle for long, and then measure slower. */
const WARMUP_TURN_MILLISECONDS = 2_000;
const COOLS_AFTER_MILLISECONDS = 6_000;
const SECOND_WARMUP_MILLISECONDS = 3_000;
const COUNT_FIRST = 500;
const COUNT_GROWTH = 4;
/** The maximum number of operations per call to `Bench.warm`. */
const COUNT_WARM_MAX = 100_000;

/**
 * Lets other subjects run, and resolves when this one may continue. The result is whether another is still warming up.
 *
 * @param isWarming whether this subject needs the turn for its warm-up
 */
export type Turn = (isWarming: boolean) => Promise<boolean>;

/**
 * Warms up a prepared workload, then takes the samples. A sample has the workload's `count` operations, or for a slow
 * subject as many as fit into the sample time.
 *
 * @throws Error if a run handled more or fewer operations than it sent.
 */
export async function measure(
  bench: Bench,
  workload: Workload,
  effort: Effort,
  turn?: Turn,
): Promise<readonly Outcome[]> {
  const { warmsAfter = 0 } = workload;
  await bench.settle?.(effort.settleMilliseconds);
  if (bench.warm !== undefined) await warmUp((count) => bench.warm!(count), COUNT_WARM_MAX, effort, warmsAfter);
  const count =
    workload.fixed === true
      ? workload.count
      : await warmUp((each) => bench.run(each), workload.count, effort, warmsAfter, turn);
  const outcomes: Outcome[] = [];
  const samples = Math.min(workload.isDraw === true ? effort.draws : effort.samples, workload.samplesMax ?? Infinity);
  // A forced collection discards hidden classes that have no live objects, along with the optimized code that uses
  // them. Ordinary collections keep both. Forcing one after a warm-up would make every sample recompile.
  const isCold = workload.fixed === true && bench.warm === undefined;
  for (let sample = 0; sample < samples; sample++) {
    if (sample === 0 && workload.fixed !== true) await stayWarm(bench, count, turn);
    else if (sample % SAMPLES_PER_TURN === 0 || workload.samplesMax !== undefined) await turn?.(false);
    if (isCold) globalThis.gc?.();
    outcomes.push(verified(await bench.run(count)));
  }
  return outcomes;
}

/** Returns the figure that the subject reported for `result`, or otherwise the rate of operations. */
export function figure(outcome: Outcome, result: Result): number {
  const reported = outcome.figures?.[result.name];
  if (reported !== undefined) return reported;
  if (result.better === 'lower') throw new Error(`Expected the subject to report ${result.name}, got no such figure`);
  return (outcome.handled * 1_000) / outcome.milliseconds;
}

/** @returns how many operations fit into a sample's time, at most `countMax` */
async function warmUp(
  run: Bench['run'],
  countMax: number,
  effort: Effort,
  warmsAfter: number,
  turn?: Turn,
): Promise<number> {
  let count = Math.min(COUNT_FIRST, countMax);
  for (let spent = 0, done = 0, turnEnd = WARMUP_TURN_MILLISECONDS; ;) {
    const outcome = verified(await run(count));
    spent += outcome.milliseconds;
    done += outcome.sent;
    const perSample = Math.floor((count * effort.sampleMilliseconds) / Math.max(outcome.milliseconds, 0.01));
    const fitting = Math.max(1, Math.min(countMax, perSample));
    if (spent >= (done < warmsAfter ? effort.slowWarmupMilliseconds : effort.warmupMilliseconds)) return fitting;
    count = Math.min(fitting, count * COUNT_GROWTH);
    if (spent < turnEnd) continue;
    turnEnd = spent + WARMUP_TURN_MILLISECONDS;
    await turn?.(true);
  }
}

/** Waits for the first turn in which all subjects are warm. A subject that has been idle runs more slowly for a while. */
async function stayWarm(bench: Bench, count: number, turn?: Turn): Promise<void> {
  let idleSince = performance.now();
  while (await turn?.(false)) {
    verified(await bench.run(count));
    idleSince = performance.now();
  }
  if (performance.now() - idleSince < COOLS_AFTER_MILLISECONDS) return;
  for (let spent = 0; spent < SECOND_WARMUP_MILLISECONDS;) spent += verified(await bench.run(count)).milliseconds;
}

function verified(outcome: Outcome): Outcome {
  if (outcome.handled !== outcome.sent || outcome.sent === 0) {
    throw new Error(`Expected ${outcome.sent} operations to be handled, got ${outcome.handled}`);
  }
  return outcome;
}
