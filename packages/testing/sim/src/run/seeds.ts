/** Runs a range of seeds in order. */
import { addEvidence, type Evidence, noEvidence } from '../evidence.ts';
import type { RunOutcome, Violation } from '../outcome.ts';
import { checkAgain } from './determinism.ts';
import { addHistogram, type Histogram, summarize } from './histogram.ts';
import type { Runnable } from './runnable.ts';
import { chooserOf, type Strategy } from './strategy.ts';

/** Totals over a number of runs. */
export interface Tally {
  /** The number of seeds run. */
  seeds: number;
  /** The total number of events. */
  events: number;
  /** The total virtual time, in ticks. */
  ticks: number;
  /** The number of runs that reached each `sometimes` condition, including conditions with a count of 0. */
  readonly sometimes: Record<string, number>;
  /** The number of runs in which each kind of fault occurred. */
  readonly faults: Record<string, number>;
  /** Maps a number of completed client operations to the number of runs that had it. */
  operations?: Histogram;
  /** Maps a number of replies to clients to the number of runs that had it. */
  replies?: Histogram;
  /** What the clients and processes did, in a simulation of processes. */
  evidence?: Evidence;
}

/** A failing seed. */
export interface Found {
  /** The seed that reproduces the failure. */
  readonly seed: number;
  /** The failure. */
  readonly violation: Violation;
}

export function emptyTally(runnable: Pick<Runnable, 'sometimes'>): Tally {
  const sometimes = Object.fromEntries(runnable.sometimes.map((name) => [name, 0]));
  return { seeds: 0, events: 0, ticks: 0, sometimes, faults: {} };
}

/** Runs the seeds from `from` to `to - 1`, and stops at the first failure. */
export async function runSeeds(
  runnable: Runnable,
  from: number,
  to: number,
  strategy: Strategy,
  onSeed?: (seed: number) => void,
): Promise<{ readonly tally: Tally; readonly found: Found | undefined }> {
  const tally = emptyTally(runnable);
  for (let seed = from; seed < to; seed++) {
    onSeed?.(seed);
    const chooser = () => chooserOf(seed, strategy);
    const result = runnable.run(chooser());
    // Simulations of cores are synchronous.
    const outcome = result instanceof Promise ? await result : result;
    count(tally, outcome);
    const violation = (await checkAgain(runnable, seed, chooser, outcome)) ?? outcome.violation;
    if (violation !== undefined) return { tally, found: { seed, violation } };
  }
  return { tally, found: undefined };
}

/** The work that clients got done in each seed. */
export interface OperationsPerSeed {
  /** `operations` if the simulation calls `world.completed()`, or else `replies` of cores to clients. */
  readonly counted: 'operations' | 'replies';
  /** With an even number of seeds, the lower of the two middle values. */
  readonly median: number;
  readonly min: number;
  readonly max: number;
}

/** Summarizes the completed client operations per seed. Returns `undefined` if no seed had an operation or a reply. */
export function operationsPerSeed(tally: Tally): OperationsPerSeed | undefined {
  for (const counted of ['operations', 'replies'] as const) {
    const summary = summarize(tally[counted] ?? {});
    if (summary !== undefined && summary.max > 0) return { counted, ...summary };
  }
  return undefined;
}

/** Returns whether clients ran, and none of their operations succeeded in any seed. */
export function nothingSucceeded(tally: Tally): boolean {
  const { attempts = 0, succeeded = 0 } = tally.evidence ?? {};
  return attempts > 0 && succeeded === 0 && operationsPerSeed(tally) === undefined;
}

export function addTally(sum: Tally, more: Tally): void {
  sum.seeds += more.seeds;
  sum.events += more.events;
  sum.ticks += more.ticks;
  if (more.evidence !== undefined) addEvidence((sum.evidence ??= noEvidence()), more.evidence);
  addHistogram((sum.operations ??= {}), more.operations ?? {});
  addHistogram((sum.replies ??= {}), more.replies ?? {});
  for (const [name, seeds] of Object.entries(more.sometimes)) sum.sometimes[name] = (sum.sometimes[name] ?? 0) + seeds;
  for (const [name, seeds] of Object.entries(more.faults)) sum.faults[name] = (sum.faults[name] ?? 0) + seeds;
}

function count(
  tally: Tally,
  { events, ticks, reached, faults, evidence, operations = 0, replies = 0 }: RunOutcome,
): void {
  tally.seeds++;
  tally.events += events;
  tally.ticks += ticks;
  if (evidence !== undefined) addEvidence((tally.evidence ??= noEvidence()), evidence);
  addHistogram((tally.operations ??= {}), { [operations]: 1 });
  addHistogram((tally.replies ??= {}), { [replies]: 1 });
  for (const name of reached) tally.sometimes[name] = (tally.sometimes[name] ?? 0) + 1;
  for (const name of Object.keys(faults)) tally.faults[name] = (tally.faults[name] ?? 0) + 1;
}
