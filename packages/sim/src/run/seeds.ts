/** Runs a range of seeds in order. */
import type { RunOutcome, Violation } from '../outcome.ts';
import { checkAgain } from './determinism.ts';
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

export function addTally(sum: Tally, more: Tally): void {
  sum.seeds += more.seeds;
  sum.events += more.events;
  sum.ticks += more.ticks;
  for (const [name, seeds] of Object.entries(more.sometimes)) sum.sometimes[name] = (sum.sometimes[name] ?? 0) + seeds;
  for (const [name, seeds] of Object.entries(more.faults)) sum.faults[name] = (sum.faults[name] ?? 0) + seeds;
}

function count(tally: Tally, { events, ticks, reached, faults }: RunOutcome): void {
  tally.seeds++;
  tally.events += events;
  tally.ticks += ticks;
  for (const name of reached) tally.sometimes[name] = (tally.sometimes[name] ?? 0) + 1;
  for (const name of Object.keys(faults)) tally.faults[name] = (tally.faults[name] ?? 0) + 1;
}
