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
const NOT_RECURRING = 'a difference that did not recur';

/** Reruns the seed if it is due for a check. @returns the nondeterminism, mutation or definition error found, if any. */
export async function checkAgain(
  runnable: Runnable,
  seed: number,
  chooser: () => Chooser,
  outcome: RunOutcome,
): Promise<Violation | undefined> {
  if (seed % CLOSELY_EVERY === 0) return await quietly(() => compareClosely(runnable, chooser, outcome));
  // A property that mutates the view can cause a false violation, so rule that out first.
  const mutation = outcome.violation && (await quietly(() => findMutation(runnable, chooser())));
  if (mutation !== undefined || seed % AGAIN_EVERY !== 0) return mutation;
  return await quietly(async () => {
    if (isSame(await runnable.run(chooser()), outcome)) return undefined;
    return nondeterministic((await firstDifference(runnable, chooser)) ?? NOT_RECURRING, outcome);
  });
}

/** Reruns with a tracer, which enables the checks for mutated views and messages. */
export async function findMutation(runnable: Runnable, chooser: Chooser): Promise<Violation | undefined> {
  return mutationIn(await runnable.run(chooser, new Tracer()));
}

function mutationIn({ violation }: RunOutcome): Violation | undefined {
  const { property } = violation ?? {};
  return property === 'TROUPE_SIM_DEFINITION' || property === 'TROUPE_SIM_MUTATED' ? violation : undefined;
}

const isSame = (a: RunOutcome, b: RunOutcome): boolean =>
  a.hash === b.hash && a.events === b.events && isSameFailure(a.violation, b.violation);

async function compareClosely(
  runnable: Runnable,
  chooser: () => Chooser,
  outcome: RunOutcome,
): Promise<Violation | undefined> {
  const { traced, difference } = await traceTwice(runnable, chooser);
  if (difference === undefined && isSame(traced, outcome)) return undefined;
  return mutationIn(traced) ?? nondeterministic(difference ?? NOT_RECURRING, outcome);
}

/** Runs twice and compares every choice, event and state. @returns the first difference, if any. */
export async function firstDifference(runnable: Runnable, chooser: () => Chooser): Promise<string | undefined> {
  return (await traceTwice(runnable, chooser)).difference;
}

async function traceTwice(
  runnable: Runnable,
  chooser: () => Chooser,
): Promise<{ readonly traced: RunOutcome; readonly difference: string | undefined }> {
  const first: string[] = [];
  const traced = await watch(runnable, chooser(), (line) => first.push(line));
  let difference: string | undefined;
  let at = 0;
  // Compare line by line to avoid keeping the text of both runs in memory.
  const compared = (line: string): void => {
    const before = first[at++] ?? 'the end';
    if (line !== before) difference ??= `first ${before}, then ${line}`;
  };
  await watch(runnable, chooser(), compared);
  if (at < first.length) compared('the end');
  return { traced, difference };
}

export function nondeterministic(
  difference: string,
  { ticks, events }: Pick<RunOutcome, 'ticks' | 'events'>,
): Violation {
  return {
    kind: 'error',
    property: 'TROUPE_SIM_NONDETERMINISTIC',
    message: `The same choices produced different runs: ${difference}. Look for Math.random(), real clocks, and state kept outside the simulated system. If the modules of a simulated process keep state, start it with ({ load }) => load(url).`,
    at: ticks,
    events,
    states: [],
  };
}

async function watch(runnable: Runnable, chooser: Chooser, emit: (line: string) => void): Promise<RunOutcome> {
  const tracer = new Tracer();
  const watching = new WatchingChooser(chooser, tracer, emit);
  const outcome = await runnable.run(watching, tracer);
  const { violation } = outcome;
  watching.close();
  emit(violation === undefined ? 'no violation' : `${violation.kind} '${violation.property}'`);
  return outcome;
}

/** Emits a line for each choice and event, and for each event's result before the next one begins. */
class WatchingChooser extends DelegatingChooser {
  readonly #tracer: Tracer;
  readonly #emit: (line: string) => void;
  #lines = 0;

  constructor(inner: Chooser, tracer: Tracer, emit: (line: string) => void) {
    super(inner);
    this.#tracer = tracer;
    this.#emit = emit;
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
    if (this.#lines++ < LINES_MAX) this.#emit(line());
  }
}
