/**
 * The exhaustive search. It is breadth-first, so the first `always` violation has the shortest trace. It either visits
 * every state or reports the limit that stopped it.
 */
import { performance } from 'node:perf_hooks';
import { isTroupeError } from '@troupe/protocol';
import { simError } from '../errors.ts';
import { PropertyViolation } from '../outcome.ts';
import { findUnmet } from './eventually.ts';
import { IntList } from './int-list.ts';
import { type Bound, EXPLORE_DEFAULTS, type ExplorationReport, type ExploreOptions, type Violation } from './report.ts';
import type { SpaceProperties, SpaceProperty, StateSpace } from './state-space.ts';
import { pathTo, traceAlong } from './traces.ts';

/** The number of states between checks of elapsed time and memory use. */
const CHECK_EVERY = 16_384;
const PROGRESS_MILLISECONDS = 1_000;
/** A stale search continues for at least this many more states, which costs little. */
const STALE_STATES_MIN = 2_000;
const NO_END = 'it is checked only in terminal states, and the search found none';

/** Errors that are rethrown unchanged, because their message is already complete. */
const PLAIN: ReadonlySet<string> = new Set([
  'TROUPE_SIM_DEFINITION',
  'TROUPE_CORE_OPTIONS',
  'TROUPE_SIM_NONDETERMINISTIC',
]);

/** @param spaceOf `isExact` keeps equal states with different layouts apart */
export function search(
  name: string,
  spaceOf: (isExact: boolean) => StateSpace,
  options: ExploreOptions = {},
): ExplorationReport {
  let space = spaceOf(false);
  try {
    const begun = { at: performance.now(), memory: process.memoryUsage.rss() };
    space.start();
    for (;;) {
      const report = new Search(name, space, options, begun).run();
      if (report === undefined) {
        space.restart?.();
        continue;
      }
      space.check?.();
      const isUsedUp = report.violation === undefined && report.bound !== undefined && report.bound !== 'maxDepth';
      if (isUsedUp || !space.dependsOnLayout()) return report;
      space = spaceOf(true);
      space.start();
    }
  } catch (cause) {
    if (isTroupeError(cause) && PLAIN.has(cause.code)) throw cause;
    // The message already names the part of the simulation that threw.
    if (cause instanceof PropertyViolation) throw simError('TROUPE_SIM_MODEL', cause.message, { cause });
    const got = cause instanceof Error ? `${cause.name}: ${cause.message}` : String(cause);
    throw simError('TROUPE_SIM_MODEL', `Exploring ${name} failed because a step or property threw ${got}.`, { cause });
  }
}

/** The time and memory use at the start of the first search. Limits and timings cover all restarts together. */
interface Beginning {
  readonly at: number;
  readonly memory: number;
}

class Search {
  readonly #name: string;
  readonly #space: StateSpace;
  readonly #options: ExploreOptions & Required<Omit<ExploreOptions, 'onProgress' | 'onBeat' | 'isCut'>>;
  /** The state from which each state was first reached, or -1 for an initial state. */
  readonly #parents = new IntList();
  readonly #reached: Record<string, number> = {};
  readonly #awaited: Map<string, SpaceProperty>;
  readonly #always: readonly (readonly [string, SpaceProperty])[];
  readonly #begun: Beginning;
  #reported = performance.now();
  #views = 0;
  #depth = 0;
  #transitions = 0;
  #terminals = 0;
  #from = -1;
  #mayProgress = false;
  #violation: Violation | undefined;
  #bound: Bound | undefined;

  constructor(name: string, space: StateSpace, options: ExploreOptions, begun: Beginning) {
    this.#begun = begun;
    this.#name = name;
    this.#space = space;
    this.#options = { ...EXPLORE_DEFAULTS, ...options };
    this.#always = [...space.properties.always];
    this.#awaited = new Map(space.properties.sometimes);
  }

  /** Returns `undefined` if the space became stale and must be searched again. */
  run(): ExplorationReport | undefined {
    for (let state = 0; state < this.#space.size && this.#violation === undefined; state++) this.#meet(state);
    this.#expandAll();
    if (this.#space.isStale === true && !this.#isUsedUp) return undefined;
    const undecided: Record<string, string> = {};
    this.#listUndecided('always', this.#space.properties.always.keys(), undecided);
    this.#listUndecided('sometimes', this.#awaited.keys(), undecided);
    if (this.#violation === undefined && this.#terminals === 0)
      for (const property of this.#space.properties.finally.keys()) undecided[property] = NO_END;
    if (this.#violation === undefined) this.#checkEventually(undecided);
    return this.#report(undecided);
  }

  /**
   * Whether the search hit a limit that a restart would hit too. `maxDepth` is excluded: restarts converge within it.
   */
  get #isUsedUp(): boolean {
    return this.#bound !== undefined && this.#bound !== 'maxDepth';
  }

  #expandAll(): void {
    const space = this.#space;
    const { maxStates, maxDepth, isCut } = this.#options;
    const visit = (to: number, progress: boolean): void => {
      this.#transitions++;
      if (progress) this.#mayProgress = true;
      this.#meetUpTo(to);
    };
    let levelEnd = space.size;
    /**
     * A stale search continues up to this size to find more wrong assumptions, which keeps the number of restarts low.
     */
    let staleEnd = Number.POSITIVE_INFINITY;
    for (let from = 0; from < space.size; from++) {
      if (this.#violation !== undefined || this.#bound !== undefined) return;
      if (space.isStale === true && staleEnd === Number.POSITIVE_INFINITY) staleEnd = STALE_STATES_MIN + 2 * space.size;
      if (space.size > staleEnd) return;
      if (from === levelEnd) {
        this.#depth++;
        levelEnd = space.size;
      }
      if (this.#depth >= maxDepth) this.#bound = 'maxDepth';
      else if (space.size > maxStates) this.#bound = 'maxStates';
      else if (isCut?.() === true) this.#bound = 'cut';
      else if (from % CHECK_EVERY === 0) this.#checkPeriodically(from);
      if (this.#bound !== undefined) return;
      this.#from = from;
      this.#mayProgress = false;
      space.expand(from, visit);
      // Include states that reduction generated but did not visit as successors.
      this.#meetUpTo(space.size - 1);
      if (!this.#mayProgress) this.#end(from);
    }
  }

  #meetUpTo(state: number): void {
    while (this.#parents.length <= state) this.#meet(this.#parents.length);
  }

  /** Records a new state and checks the properties in it. */
  #meet(state: number): void {
    this.#parents.push(this.#from);
    if (this.#violation !== undefined) return;
    const broken = this.#space.failureOf(state);
    if (broken !== undefined) this.#break('throws', 'no step throws', broken, state);
    const view = this.#space.viewOf(state);
    if (view < this.#views) return;
    this.#views = view + 1;
    for (const [property, holds] of this.#always) {
      const verdict = holds(state);
      if (verdict !== true) {
        this.#break('always', property, verdict, state);
        return;
      }
    }
    for (const [property, holds] of this.#awaited) {
      if (holds(state) !== true) continue;
      this.#awaited.delete(property);
      this.#reached[property] = pathTo(state, this.#parents).length - 1;
    }
  }

  /** Checks a terminal state, in which only faults can still happen. */
  #end(state: number): void {
    this.#terminals++;
    for (const [property, holds] of this.#space.properties.finally) {
      const verdict = holds(state);
      if (verdict !== true && this.#violation === undefined) this.#break('finally', property, verdict, state);
    }
  }

  #break(kind: Violation['kind'], property: string, verdict: boolean | string, state: number): void {
    const why = typeof verdict === 'string' ? verdict : `'${property}' does not hold`;
    this.#violation = { kind, property, why, trace: traceAlong(this.#space, pathTo(state, this.#parents)), loop: [] };
  }

  #listUndecided(kind: keyof SpaceProperties, properties: Iterable<string>, undecided: Record<string, string>): void {
    for (const property of properties) {
      const why = this.#space.undecided(kind, property);
      if (why !== undefined) undecided[property] = why;
    }
  }

  #checkEventually(undecided: Record<string, string>): void {
    for (const [property, holds] of this.#space.properties.eventually) {
      const obstacle =
        this.#bound === undefined
          ? this.#space.undecided('eventually', property)
          : `the search stopped at ${this.#bound}`;
      if (obstacle !== undefined) {
        undecided[property] = obstacle;
        continue;
      }
      const unmet = findUnmet(this.#space, holds, this.#parents);
      if (unmet === undefined) continue;
      const trace = traceAlong(this.#space, unmet.path);
      const loop = traceAlong(this.#space, unmet.loop).steps;
      const why =
        loop.length === 0
          ? 'it does not hold in a state where only faults can still happen'
          : 'the system can loop forever without it holding';
      this.#violation = { kind: 'eventually', property, why, trace, loop };
      return;
    }
  }

  #checkPeriodically(from: number): void {
    const checks = from / CHECK_EVERY;
    // Check for mutation each time the state count doubles, because mutated states can make the search infinite.
    if ((checks & (checks - 1)) === 0) this.#space.check?.();
    const now = performance.now();
    const megabytes = (process.memoryUsage.rss() - this.#begun.memory) / 2 ** 20;
    if (megabytes > this.#options.maxMegabytes) this.#bound = 'maxMegabytes';
    if (now - this.#reported < PROGRESS_MILLISECONDS) return;
    this.#reported = now;
    this.#options.onProgress?.({
      states: this.#space.size,
      transitions: this.#transitions,
      depth: this.#depth,
      waiting: this.#space.size - from,
      seconds: (now - this.#begun.at) / 1_000,
    });
  }

  #report(undecided: Readonly<Record<string, string>>): ExplorationReport {
    const seconds = (performance.now() - this.#begun.at) / 1_000;
    const neverHeld = [...this.#awaited.keys()].filter((property) => undecided[property] === undefined);
    const whole = neverHeld.length === 0 ? 'holds' : 'vacuous';
    const verdict = this.#violation !== undefined ? 'violated' : this.#bound !== undefined ? 'not exhaustive' : whole;
    const states = this.#space.size;
    return {
      name: this.#name,
      verdict,
      ...(this.#bound === undefined ? {} : { bound: this.#bound }),
      ...(this.#violation === undefined ? {} : { violation: this.#violation }),
      states,
      transitions: this.#transitions,
      depth: this.#depth,
      terminals: this.#terminals,
      seconds,
      statesPerSecond: Math.round(states / Math.max(seconds, 1e-6)),
      reached: this.#reached,
      neverHeld,
      undecided,
    };
  }
}
