/**
 * Checks that the same choices produce the same run. If they do not, the simulated code uses another source of
 * randomness or keeps state between runs.
 */
import type { Chooser, Occasion } from '../choices/chooser.ts';
import { DelegatingChooser } from '../choices/delegating-chooser.ts';
import { isSameFailure, type RunOutcome, type Violation } from '../outcome.ts';
import { Tracer } from '../trace.ts';
import { quietly } from './logs.ts';
import type { Runnable } from './runnable.ts';

/** One seed in this many is run twice, and the outcomes are compared. */
const AGAIN_EVERY = 50;
/** For one seed in this many, messages and states are compared too, which is slow. */
const CLOSELY_EVERY = 1_000;
/** The maximum number of lines compared in a detailed comparison. */
const LINES_MAX = 200_000;

/** Reruns the seed if it is due for a check. @returns the nondeterminism, mutation or definition error found, if any. */
export async function checkAgain(
  runnable: Runnable,
  seed: number,
  chooser: () => Chooser,
  outcome: RunOutcome,
): Promise<Violation | undefined> {
  const isClose = seed % CLOSELY_EVERY === 0;
  // A property that mutates the view can cause a false violation, so rule that out first.
  const mayBeSpoilt = isClose || outcome.violation !== undefined;
  const spoilt = mayBeSpoilt ? await quietly(() => findMutation(runnable, chooser())) : undefined;
  if (spoilt !== undefined || seed % AGAIN_EVERY !== 0) return spoilt;
  return await quietly(() => compare(runnable, chooser, outcome, isClose));
}

/** Reruns with a tracer, which enables the checks for mutated views and messages. */
export async function findMutation(runnable: Runnable, chooser: Chooser): Promise<Violation | undefined> {
  const { violation } = await runnable.run(chooser, new Tracer());
  const { property } = violation ?? {};
  return property === 'TROUPE_SIM_DEFINITION' || property === 'TROUPE_SIM_MUTATED' ? violation : undefined;
}

async function compare(
  runnable: Runnable,
  chooser: () => Chooser,
  outcome: RunOutcome,
  isClose: boolean,
): Promise<Violation | undefined> {
  const again = await runnable.run(chooser());
  const isSame =
    again.hash === outcome.hash && again.events === outcome.events && isSameFailure(again.violation, outcome.violation);
  if (isSame && !isClose) return undefined;
  const difference = await firstDifference(runnable, chooser);
  if (difference === undefined && isSame) return undefined;
  return nondeterministic(difference ?? 'a difference that did not recur', outcome);
}

/** Runs twice and compares every choice, event and state. @returns the first difference, if any. */
export async function firstDifference(runnable: Runnable, chooser: () => Chooser): Promise<string | undefined> {
  const first: string[] = [];
  await watch(runnable, chooser(), (line) => first.push(line));
  let difference: string | undefined;
  let at = 0;
  // Compare line by line to avoid keeping the text of both runs in memory.
  const compared = (line: string): void => {
    const before = first[at++] ?? 'the end';
    if (line !== before) difference ??= `first ${before}, then ${line}`;
  };
  await watch(runnable, chooser(), compared);
  if (at < first.length) compared('the end');
  return difference;
}

export function nondeterministic(
  difference: string,
  { ticks, events }: Pick<RunOutcome, 'ticks' | 'events'>,
): Violation {
  return {
    kind: 'error',
    property: 'TROUPE_SIM_NONDETERMINISTIC',
    message: `The same choices produced different runs: ${difference}. Look for Math.random(), real clocks, and state kept outside the simulated system.`,
    at: ticks,
    events,
    states: [],
  };
}

async function watch(runnable: Runnable, chooser: Chooser, say: (line: string) => void): Promise<void> {
  const tracer = new Tracer();
  const watching = new WatchingChooser(chooser, tracer, say);
  const { violation } = await runnable.run(watching, tracer);
  watching.close();
  say(violation === undefined ? 'no violation' : `${violation.kind} '${violation.property}'`);
}

/** Emits a line for each choice and event, and for each event's result before the next one begins. */
class WatchingChooser extends DelegatingChooser {
  readonly #tracer: Tracer;
  readonly #say: (line: string) => void;
  #lines = 0;

  constructor(inner: Chooser, tracer: Tracer, say: (line: string) => void) {
    super(inner);
    this.#tracer = tracer;
    this.#say = say;
  }

  override choose(label: string, n: number): number {
    const value = this.inner.choose(label, n);
    this.#write(() => `choice '${label}' ${value} of ${n}`);
    return value;
  }

  override begin(occasion: Occasion): boolean {
    this.close();
    this.#write(() => `event '${occasion.label()}'`);
    return this.inner.begin(occasion);
  }

  close(): void {
    this.#write(() => {
      const last = this.#tracer.events.at(-1);
      return last === undefined ? 'nothing' : `result of '${last.text}': ${JSON.stringify(last)}`;
    });
  }

  #write(line: () => string): void {
    if (this.#lines++ < LINES_MAX) this.#say(line());
  }
}
