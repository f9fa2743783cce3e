/**
 * Enumerates the runs of a small actor system: every message order, timer firing, allowed fault and random value.
 * Actors cannot be cloned, so each run is replayed from the start.
 *
 * Concurrent steps on different nodes commute, so sleep sets are used to run only one of the equivalent orders. Sleep
 * sets skip no reachable state, so every kind of property is decided. A run stops early if all its possible next steps
 * were already covered in another order.
 *
 * @paper Godefroid: Partial-order methods for the verification of concurrent systems (1996), ch. 5
 */
import { assertOption, ticks } from '@troupe/protocol';
import type { Chooser, Occasion } from '../choices/chooser.ts';
import { DELAY } from '../choices/priority-chooser.ts';
import { rethrowDefinitionError } from '../definition.ts';
import { simError } from '../errors.ts';
import { ChoiceTree, EXHAUSTIVE_DEFAULTS, type ExhaustiveBounds } from '../explore/choice-tree.ts';
import { isCount } from '../is-count.ts';
import { isTestCodeError, type Violation } from '../outcome.ts';
import { type TracedEvent, Tracer } from '../trace.ts';
import { runActors } from './actor-run.ts';
import type { ActorSimulation } from './actor-simulation.ts';
import { EVERYWHERE, type Order, type OrderBudgets, type Step } from './exploration-queue.ts';

/** The result of `exploreActors`. */
export interface ActorExplorationReport {
  /** The name of the simulation. */
  readonly name: string;
  /**
   * The overall result. `vacuous` means that a `sometimes` condition never held. `not exhaustive` means that the search
   * hit a limit.
   */
  readonly verdict: 'holds' | 'violated' | 'vacuous' | 'not exhaustive';
  /** The limit that the search hit, or `cut` if `isCut` stopped it. */
  readonly bound?: 'maxRuns' | 'maxChoices' | 'cut';
  /** The number of runs performed. */
  readonly runs: number;
  /** The number of choice points visited. A prefix shared by several runs counts once. */
  readonly states: number;
  /** The largest number of choices in one run, counting both scheduling decisions and random values. */
  readonly depth: number;
  /** The number of violations found. The search stops at the first. */
  readonly violations: 0 | 1;
  /** The violation, if one was found. */
  readonly violation: Violation | undefined;
  /** The events of the failing run, or an empty array. */
  readonly trace: readonly TracedEvent[];
  /** The names of the `sometimes` conditions that never held. */
  readonly neverHeld: readonly string[];
  /** The real time that the search took, in seconds. */
  readonly seconds: number;
}

/** Options for `exploreActors`. */
export interface ActorExploreOptions extends ExhaustiveBounds {
  /** Called before every event and handler, so that a monitor can name one that hangs. `what` returns its label. */
  readonly onBeat?: (what: () => string) => void;
  /**
   * Disables sleep sets and runs equivalent orders too. Use it to verify the reduction.
   *
   * @default false
   */
  readonly everyOrder?: boolean;
  /** Called every 500 runs. */
  readonly onProgress?: (progress: ActorExploreProgress) => void;
  /** Called before every run. Return `true` to stop the search. */
  readonly isCut?: () => boolean;
}

/** The progress of an exploration of actors, as `onProgress` receives it. */
export interface ActorExploreProgress {
  readonly runs: number;
  readonly states: number;
}

/** The number of runs between progress reports. */
const PROGRESS_EVERY = 500;
const ALL = Number.MAX_SAFE_INTEGER;
const NO_FAULTS: OrderBudgets = { crashes: 0, drops: 0, timeouts: 0 };

/**
 * Checks a small actor system under every order of events and every fault that `simulation.exploration` allows.
 *
 * @throws TROUPE_SIM_DEFINITION if the simulation has no `exploration`, or is not deterministic.
 * @throws TROUPE_SIM_MODEL if a property throws.
 * @example
 * ```ts
 * const report = await exploreActors({ ...simulation, exploration: { nodes: 2, crashes: 1 } });
 * console.log(report.verdict, report.runs);
 * ```
 */
export async function exploreActors<O>(
  simulation: ActorSimulation<O>,
  options: ActorExploreOptions = {},
): Promise<ActorExplorationReport> {
  const small = smallest(simulation);
  const { crashes = 0, drops = 0, timeouts = 0 } = simulation.exploration ?? {};
  const budgets = { crashes, drops, timeouts };
  const { maxChoices, maxRuns, everyOrder = false, onProgress, onBeat, isCut } = { ...EXHAUSTIVE_DEFAULTS, ...options };
  const waits = await callsReady(small, onBeat);
  const tree = new ChoiceTree(maxChoices);
  const begun = performance.now();
  const reached = new Set<string>();
  let runs = 0;
  let depth = 0;
  let failed: { readonly violation: Violation; readonly trace: readonly TracedEvent[] } | undefined;
  let bound: ActorExplorationReport['bound'];
  do {
    if (isCut?.() === true) bound = 'cut';
    else if (runs === maxRuns) bound = 'maxRuns';
    if (bound !== undefined) break;
    runs++;
    const chooser = new TreeChooser(tree, waits, budgets, { everyOrder, onBeat });
    const outcome = await runActors(small, chooser, undefined, chooser);
    depth = Math.max(depth, tree.depth);
    for (const condition of outcome.reached) reached.add(condition);
    const { violation } = outcome;
    if (violation !== undefined && !chooser.isCutShort) {
      rethrowDefinitionError(violation);
      if (isTestCodeError(violation)) throw simError('TROUPE_SIM_MODEL', violation.message);
      failed = await replay(small, new TreeChooser(new ChoiceTree(ALL, tree.path()), waits, budgets), violation);
    }
    if (runs % PROGRESS_EVERY === 0) onProgress?.({ runs, states: tree.met });
  } while (failed === undefined && tree.next());
  const neverHeld = Object.keys(simulation.sometimes ?? {}).filter((condition) => !reached.has(condition));
  if (tree.wasCut) bound ??= 'maxChoices';
  const rest = bound !== undefined ? 'not exhaustive' : neverHeld.length > 0 ? 'vacuous' : 'holds';
  return {
    name: simulation.name,
    verdict: failed === undefined ? rest : 'violated',
    ...(bound === undefined ? {} : { bound }),
    runs,
    states: tree.met,
    depth,
    violations: failed === undefined ? 0 : 1,
    violation: failed?.violation,
    trace: failed?.trace ?? [],
    neverHeld,
    seconds: (performance.now() - begun) / 1_000,
  };
}

/** Returns the simulation with the exploration's node count and all random faults disabled. */
function smallest<O>(simulation: ActorSimulation<O>): ActorSimulation<O> {
  const { exploration, name } = simulation;
  if (exploration === undefined)
    throw simError(
      'TROUPE_SIM_DEFINITION',
      `Cannot explore ${name}: the simulation has no exploration field. Add one, such as exploration: { nodes: 1 }.`,
    );
  const { nodes, ...budgets } = exploration;
  for (const [fault, count] of Object.entries(budgets))
    assertOption(
      fault in NO_FAULTS && isCount(count),
      `exploration.${fault} to be a known fault limit and a non-negative integer`,
      count,
    );
  return {
    ...simulation,
    nodes,
    faults: {
      links: { delayMax: ticks(0) },
      processes: { crashes: () => 0, pauses: false, slow: false },
      clocks: { driftPerMillion: 0, offsetMax: ticks(0) },
      disk: { delayMax: ticks(0), loseUnsynced: simulation.faults?.disk?.loseUnsynced ?? true },
    },
  };
}

interface TreeChooserOptions {
  readonly everyOrder?: boolean;
  readonly onBeat?: ActorExploreOptions['onBeat'];
}

/** Follows the current path of the choice tree, starting at `world.ready()` if the program calls it. */
class TreeChooser implements Chooser, Order {
  /** Whether the program has called `world.ready()` in this run. */
  isReady = false;
  /** Whether the run stopped because all possible next steps were covered in another order. */
  isCutShort = false;
  readonly #tree: ChoiceTree;
  readonly #waits: boolean;
  readonly #budgets: OrderBudgets;
  readonly #everyOrder: boolean;
  readonly #onBeat: ActorExploreOptions['onBeat'];
  /** The sleep set: steps that were already explored before the steps taken since, and that commute with them. */
  #asleep: ReadonlyMap<string, Step> = new Map();

  constructor(tree: ChoiceTree, waits: boolean, budgets: OrderBudgets, options: TreeChooserOptions = {}) {
    this.#everyOrder = options.everyOrder ?? false;
    this.#onBeat = options.onBeat;
    this.#tree = tree;
    this.#waits = waits;
    this.#budgets = budgets;
  }

  get budgets(): OrderBudgets {
    return this.#isSetUp ? this.#budgets : NO_FAULTS;
  }

  choose(label: string, n: number): number {
    // The explorer varies the order of events, so delays are always 0.
    if (n === 1 || !this.#isSetUp || label.startsWith(DELAY)) return 0;
    return this.#tree.choose(label, n);
  }

  next(steps: readonly Step[]): number | undefined {
    if (!this.#isSetUp) return 0;
    const asleep = this.#asleep;
    const keys = steps.map(({ key }) => key).join();
    const chosen = this.#tree.pick(keys, steps.length, (at) => asleep.has((steps[at] as Step).key));
    if (chosen === undefined) {
      this.isCutShort = true;
      return undefined;
    }
    if (this.#everyOrder) return chosen;
    const step = steps[chosen] as Step;
    const taken = [...asleep.values(), ...steps.slice(0, chosen)];
    this.#asleep = new Map(taken.filter((other) => commute(other, step)).map((other) => [other.key, other]));
    return chosen;
  }

  begin(occasion: Occasion): boolean {
    this.within(occasion);
    return true;
  }

  within(occasion: Occasion): void {
    this.#onBeat?.(() => occasion.label());
  }

  ready(): void {
    this.isReady = true;
  }

  get #isSetUp(): boolean {
    return this.isReady || !this.#waits;
  }
}

function commute(a: Step, b: Step): boolean {
  return a.node !== b.node && a.node !== EVERYWHERE && b.node !== EVERYWHERE;
}

/** Performs one run to find out whether the program calls `world.ready()`. */
async function callsReady<O>(simulation: ActorSimulation<O>, onBeat: ActorExploreOptions['onBeat']): Promise<boolean> {
  const chooser = new TreeChooser(new ChoiceTree(), false, NO_FAULTS, { onBeat });
  // The tracer enables the check for properties that mutate the view.
  rethrowDefinitionError((await runActors(simulation, chooser, new Tracer(), chooser)).violation);
  return chooser.isReady;
}

async function replay<O>(simulation: ActorSimulation<O>, chooser: TreeChooser, violation: Violation) {
  const tracer = new Tracer();
  rethrowDefinitionError((await runActors(simulation, chooser, tracer, chooser)).violation);
  return { violation, trace: tracer.events };
}
