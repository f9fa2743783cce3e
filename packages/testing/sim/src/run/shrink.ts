/**
 * Shrinks a failing run by skipping events and resetting choices to their default. A change is accepted only if the
 * same failure recurs with fewer events, or with as many events and smaller choices. The shrinker keeps the choices
 * that the changed run actually made, so the result replays exactly.
 *
 * For `finally` and `eventually` failures, size is measured mainly by the events before the fault-free phase, because
 * events within that phase cannot be skipped.
 *
 * @paper Zeller, Hildebrandt: Simplifying and isolating failure-inducing input (ddmin); MacIver, Donaldson: Test-case
 * reduction via test-case generation: insights from the Hypothesis reducer
 */
import { DELAY } from '../choices/priority-chooser.ts';
import { RecordingChooser } from '../choices/recording-chooser.ts';
import { ReplayingChooser } from '../choices/replaying-chooser.ts';
import type { Choice, Span } from '../choices/schedule.ts';
import { isSameFailure, type RunOutcome, type Violation } from '../outcome.ts';
import { SWARM } from '../swarm.ts';
import { FAULT_DRAW, PACKET_FAULT } from '../world/acts.ts';
import { isProgressFailure, ProgressControl } from './progress-control.ts';
import type { Runnable } from './runnable.ts';
import { ShrinkBudget } from './shrink-budget.ts';

export interface Shrunk {
  readonly spans: readonly Span[];
  readonly outcome: RunOutcome;
  readonly violation: Violation;
  /** The number of runs that shrinking took. */
  readonly tries: number;
  /** `false` if the budget ran out, in which case a smaller failure may exist. */
  readonly isDone: boolean;
}

/** Returns `undefined` if replaying `spans` does not reproduce `violation`. */
export async function shrink(
  runnable: Runnable,
  spans: readonly Span[],
  violation: Violation,
  budget: ShrinkBudget = new ShrinkBudget(),
): Promise<Shrunk | undefined> {
  const shrinker = new Shrinker(runnable, violation, budget);
  return (await shrinker.begin(spans)) ? shrinker.shrink() : undefined;
}

interface Candidate {
  readonly spans: readonly Span[];
  /** How many leading spans may have their choices reset. For a progress failure, those before the fault-free phase. */
  readonly resettable: number;
  readonly outcome: RunOutcome;
  readonly violation: Violation;
}

class Shrinker {
  readonly #runnable: Runnable;
  readonly #failure: Violation;
  readonly #budget: ShrinkBudget;
  /** Set only for `finally` and `eventually` failures. */
  #control: ProgressControl | undefined;
  #best: Candidate | undefined;

  constructor(runnable: Runnable, failure: Violation, budget: ShrinkBudget) {
    this.#runnable = runnable;
    this.#failure = failure;
    this.#budget = budget;
  }

  async begin(spans: readonly Span[]): Promise<boolean> {
    this.#best = await this.#replay(spans);
    if (this.#best !== undefined && isProgressFailure(this.#failure))
      this.#control = await ProgressControl.of(this.#runnable, this.#best.spans);
    return this.#best !== undefined;
  }

  async shrink(): Promise<Shrunk> {
    for (let before = this.#size(); ; before = this.#size()) {
      await (this.#runnable.isLong ? this.#coarsePass() : this.#finePass());
      const after = this.#size();
      if (!isSmaller(after, before) || this.#isSpent) break;
    }
    if (!this.#runnable.isLong) await this.#slowFaultFreePhase();
    const { spans, outcome, violation } = this.#kept;
    return { spans, outcome, violation, tries: this.#budget.tries, isDone: !this.#isSpent };
  }

  async #finePass(): Promise<void> {
    await this.#leaveOutCascades();
    await this.#leaveOutEvents();
    await this.#resetSpans();
    await this.#moveForward();
    await this.#resetChoices();
  }

  /** Turns off kinds of fault, removes single faults and client actions, and moves faults earlier. A run per choice would be too slow. */
  async #coarsePass(): Promise<void> {
    for (const { label, value } of this.#kept.spans[0]?.choices ?? []) {
      if (value === 0 || !label.startsWith(SWARM) || this.#isSpent) continue;
      const at = (this.#kept.spans[0] as Span).choices.findIndex((choice) => choice.label === label);
      if (at >= 0) await this.#try(withValue(this.#kept.spans, [0, at], 0));
    }
    // The fault of a packet depends on the number of packets before it, so it must move before calls can be left out.
    await this.#change(({ choices }) => choices.some(isPacketFault), withoutPacketFaults);
    await this.#moveForward(isPacketFault);
    for (const isKind of [isFault, isClientAction])
      await this.#change((span) => isKind(span) && this.#mayLeaveOut(span), skipped);
    // Leaving out a call shifts the later ones away from the fault that they must meet. An earlier fault needs fewer calls.
    for (let index = 0; index < this.#kept.resettable && !this.#isSpent; index++) {
      const at = this.#kept.spans[index]?.choices.findIndex(({ label }) => label === `${DELAY}fault`) ?? -1;
      if (at >= 0) await this.#resetChoice(index, at);
    }
  }

  get #kept(): Candidate {
    return this.#best as Candidate;
  }

  get #isSpent(): boolean {
    return this.#budget.isSpent;
  }

  #mayLeaveOut({ origin, skipped, mustHappen }: Span): boolean {
    if (skipped === true || mustHappen === true || origin === undefined) return false;
    return origin !== 'client' || (this.#control?.mayLeaveOutClients ?? true);
  }

  /**
   * Tries to skip each event together with everything it caused, such as a request and its whole round of messages.
   * Removing the spans of the consequences keeps later spans matched to their events, so one of two identical rounds
   * can be dropped.
   */
  async #leaveOutCascades(): Promise<void> {
    for (let index = 1; index < this.#kept.spans.length && !this.#isSpent; index++) {
      const span = this.#kept.spans[index] as Span;
      if (this.#mayLeaveOut(span)) await this.#try(withoutCascade(this.#kept.spans, index));
    }
  }

  #leaveOutEvents(): Promise<void> {
    const isConcerned = (span: Span): boolean => this.#mayLeaveOut(span);
    const chunkMax =
      this.#control === undefined ? Math.ceil(this.#kept.spans.filter(isConcerned).length / 2) : undefined;
    return this.#change(isConcerned, skipped, undefined, chunkMax);
  }

  #resetSpans(): Promise<void> {
    const isConcerned = ({ choices }: Span): boolean => choices.some(({ value }) => value > 0);
    const chunkMax = this.#control === undefined ? 1 : Number.POSITIVE_INFINITY;
    return this.#change(isConcerned, (span) => ({ ...span, choices: [] }), this.#kept.resettable, chunkMax);
  }

  /**
   * ddmin: tries to change all matching spans, then halves, quarters and so on. Later spans go first, as less depends
   * on them.
   */
  async #change(
    isConcerned: (span: Span) => boolean,
    change: (span: Span) => Span,
    spansMax?: number,
    chunkMax = Number.POSITIVE_INFINITY,
  ): Promise<void> {
    const concerned = () => this.#kept.spans.slice(0, spansMax).filter(isConcerned);
    const count = () => concerned().length;
    for (
      let length = Math.min(count(), chunkMax);
      length >= 1 && !this.#isSpent;
      length = length === 1 ? 0 : Math.ceil(length / 2)
    ) {
      for (let end = count(); end > 0 && !this.#isSpent;) {
        const from = Math.max(0, end - length);
        const chosen = new Set(concerned().slice(from, end));
        const accepted = await this.#try(this.#kept.spans.map((span) => (chosen.has(span) ? change(span) : span)));
        end = accepted ? Math.min(from, count()) : from;
      }
    }
  }

  /**
   * Moves faults earlier. If losing the first message fails as well as losing the seventh, the other six are not
   * needed.
   */
  async #moveForward(isConcerned: (choice: Choice) => boolean = () => true): Promise<void> {
    for (let index = 1; index < this.#kept.resettable && !this.#isSpent; index++) {
      const length = this.#kept.spans[index]?.choices.length ?? 0;
      for (let at = 0; at < length && !this.#isSpent; at++) {
        const choice = this.#kept.spans[index]?.choices[at];
        if (choice === undefined || choice.value === 0 || !isConcerned(choice)) continue;
        const earlier = defaultPositions(this.#kept.spans, index, choice);
        // Try the earliest position first, then bisect toward the current one.
        for (let next = 0; next < earlier.length && !this.#isSpent; next = Math.ceil((next + earlier.length) / 2))
          if (await this.#try(moved(this.#kept.spans, [index, at], earlier[next] as Position))) break;
      }
    }
  }

  async #resetChoices(): Promise<void> {
    for (let index = 0; index < this.#kept.resettable && !this.#isSpent; index++) {
      const length = this.#kept.spans[index]?.choices.length ?? 0;
      for (let at = 0; at < length && !this.#isSpent; at++) await this.#resetChoice(index, at);
    }
  }

  /** Tries 0 first, then bisects toward the current value. */
  async #resetChoice(index: number, at: number): Promise<void> {
    const current = () => this.#kept.spans[index]?.choices[at]?.value ?? 0;
    if (current() === 0) return;
    for (let value = 0; value < current() && !this.#isSpent; value = Math.ceil((value + current()) / 2)) {
      if (await this.#try(withValue(this.#kept.spans, [index, at], value))) return;
      if (value === current() - 1) return;
    }
  }

  /**
   * Shortens the fault-free phase. Its events cannot be skipped, but longer timers and delays produce fewer of them.
   * All choices with the same label are maximized together, because changing only one has little effect.
   */
  async #slowFaultFreePhase(): Promise<void> {
    const { spans, resettable } = this.#kept;
    const labels = new Set(spans.slice(resettable).flatMap(({ choices }) => choices.map(({ label }) => label)));
    for (const label of labels) {
      if (this.#isSpent) return;
      const { spans: kept, resettable: first } = this.#kept;
      await this.#try(kept.map((span, index) => (index < first ? span : slowed(span, label))));
    }
  }

  async #try(spans: readonly Span[]): Promise<boolean> {
    const candidate = await this.#replay(spans);
    if (candidate === undefined || !isSmaller(this.#size(candidate), this.#size())) return false;
    if (this.#control !== undefined && !(await this.#control.isDue(candidate.spans))) return false;
    this.#best = candidate;
    return true;
  }

  async #replay(spans: readonly Span[]): Promise<Candidate | undefined> {
    this.#budget.spend((this.#best?.violation ?? this.#failure).events);
    const recorder = new RecordingChooser(new ReplayingChooser(spans));
    const outcome = await this.#runnable.run(recorder);
    const { violation } = outcome;
    if (violation === undefined || !isSameFailure(violation, this.#failure)) return undefined;
    const kept = recorder.spans;
    const resettable = isProgressFailure(violation) ? spansWithFaults(kept, outcome) : kept.length;
    return { spans: kept, resettable, outcome, violation };
  }

  #size(candidate: Candidate = this.#kept): Size {
    return this.#runnable.isLong ? coarseSizeOf(candidate) : sizeOf(candidate);
  }
}

/** Compared in order: event count, size of the non-default choices, how late they come, and fault-free event count. */
type Size = readonly [events: number, weight: number, lateness: number, waiting: number];

function sizeOf({ spans, resettable, outcome, violation }: Candidate): Size {
  const ofProgress = isProgressFailure(violation);
  let weight = 0;
  let lateness = 0;
  for (const [place, { choices }] of spans.slice(0, resettable).entries()) {
    for (const { value, n } of choices) {
      if (value === 0) continue;
      weight += 1 + value / n;
      if (ofProgress) lateness += place;
    }
  }
  const waiting = ofProgress ? outcome.calmEvents : 0;
  return [violation.events - waiting, weight, lateness, waiting];
}

/** Counts faults, enabled kinds of fault and client actions. Events only break ties: a process that is down has none. */
function coarseSizeOf({ spans, violation }: Candidate): Size {
  const enabled = spans[0]?.choices.filter(({ label, value }) => value > 0 && label.startsWith(SWARM)) ?? [];
  return [spans.filter(isFault).length, enabled.length, spans.filter(isClientAction).length, violation.events];
}

const isFault = (span: Span): boolean => span.origin === 'fault' && span.skipped !== true && span.label !== FAULT_DRAW;
const isClientAction = (span: Span): boolean => span.origin === 'client' && span.skipped !== true;
const isPacketFault = ({ label, value, n }: Choice): boolean => label.startsWith(PACKET_FAULT) && value === n - 1;
const withoutPacketFaults = (span: Span): Span => ({
  ...span,
  choices: span.choices.map((choice) => (isPacketFault(choice) ? { ...choice, value: 0 } : choice)),
});
const skipped = (span: Span): Span => ({ ...span, choices: [], skipped: true });

/** The count includes the setup span. */
function spansWithFaults(spans: readonly Span[], { events, calmEvents }: RunOutcome): number {
  let left = events - calmEvents;
  const end = spans.findIndex(({ origin, skipped }) => origin !== undefined && skipped !== true && left-- === 0);
  return end < 0 ? spans.length : end;
}

function isSmaller(a: Size, b: Size): boolean {
  const first = a.findIndex((part, index) => part !== b[index]);
  return first >= 0 && (a[first] as number) < (b[first] as number);
}

/** The position of a choice: its span's index, and its index within the span. */
type Position = readonly [span: number, at: number];

/** Returns the earlier positions at which the same decision had its default value, or spared a packet. */
function defaultPositions(spans: readonly Span[], before: number, { label, n }: Choice): Position[] {
  const defaultMax = label.startsWith(PACKET_FAULT) ? n - 2 : 0;
  return spans
    .slice(0, before)
    .flatMap(({ choices }, span) =>
      choices.flatMap((choice, at): Position[] =>
        choice.label === label && choice.n === n && choice.value <= defaultMax ? [[span, at]] : [],
      ),
    );
}

function moved(spans: readonly Span[], from: Position, to: Position): Span[] {
  const value = spans[from[0]]?.choices[from[1]]?.value ?? 0;
  return withValue(withValue(spans, from, 0), to, value);
}

function withValue(spans: readonly Span[], [index, at]: Position, value: number): Span[] {
  const span = spans[index] as Span;
  const choices = span.choices.with(at, { ...(span.choices[at] as Choice), value });
  return spans.with(index, { ...span, choices });
}

function slowed(span: Span, label: string): Span {
  const choices = span.choices.map((choice) => (choice.label === label ? { ...choice, value: choice.n - 1 } : choice));
  return { ...span, choices };
}

function withoutCascade(spans: readonly Span[], first: number): Span[] {
  const isOut = new Set([first]);
  return spans.flatMap((span, index) => {
    if (index === first) return [skipped(span)];
    if (index < first || span.cause === undefined || !isOut.has(span.cause)) return [span];
    isOut.add(index);
    return [];
  });
}
