/** The options and results of a search. Results are plain data, suitable for JSON output. */
import type { TraceStep } from './state-space.ts';

/** The limit that stopped a search, or `cut` if the caller stopped it. */
export type Bound = 'maxStates' | 'maxDepth' | 'maxMegabytes' | 'cut';

/** Options for `explore` and `exploreModel`. */
export interface ExploreOptions {
  /**
   * The maximum number of distinct states.
   *
   * @default 50_000_000
   */
  readonly maxStates?: number;
  /**
   * The maximum number of steps from an initial state.
   *
   * @default 1_000_000
   */
  readonly maxDepth?: number;
  /**
   * How much the process's resident memory may grow, in megabytes.
   *
   * @default 2_048
   */
  readonly maxMegabytes?: number;
  /**
   * Enables symmetry reduction, which merges states that differ only by a permutation of the nodes in
   * `exploration.symmetry`. `eventually` properties are then not decided.
   *
   * @default false
   */
  readonly symmetry?: boolean;
  /**
   * Enables partial-order reduction, which skips equivalent orders of steps and messages that can have no effect.
   * `eventually` properties are then not decided. If any order was skipped, only `finally` and the properties in
   * `exploration.local` are decided. Cannot be combined with `symmetry`.
   *
   * @default false
   */
  readonly reduction?: boolean;
  /** Called about once per second. */
  readonly onProgress?: (progress: ExploreProgress) => void;
  /**
   * Called for every state expanded and before every uncached step, so that a monitor can detect and name a step that
   * hangs.
   */
  readonly onBeat?: (what?: () => string) => void;
  /** Called before each state is expanded. Return `true` to stop the search. */
  readonly isCut?: () => boolean;
}

/** The default values of `ExploreOptions`. */
export const EXPLORE_DEFAULTS = {
  maxStates: 50_000_000,
  maxDepth: 1_000_000,
  maxMegabytes: 2_048,
  symmetry: false,
  reduction: false,
} as const satisfies ExploreOptions;

/** The progress of a running search. */
export interface ExploreProgress {
  /** The number of distinct states found. */
  readonly states: number;
  /** The number of transitions taken. */
  readonly transitions: number;
  /** The current depth. */
  readonly depth: number;
  /** The number of states found but not yet expanded. */
  readonly waiting: number;
  /** The real time elapsed, in seconds. */
  readonly seconds: number;
}

/** The result of `explore` or `exploreModel`. */
export interface ExplorationReport {
  /** The name of the simulation or model. */
  readonly name: string;
  /**
   * The overall result.
   * - `holds`: all states were explored and no property was violated.
   * - `violated`: a property was violated, or a step threw.
   * - `vacuous`: as `holds`, but a `sometimes` condition never held.
   * - `not exhaustive`: no violation was found before the search hit a limit. Unexplored states may have one.
   */
  readonly verdict: 'holds' | 'violated' | 'vacuous' | 'not exhaustive';
  /** The configuration to which the verdict applies. `exploreModel` has none. */
  readonly explored?: {
    /** The number of nodes. */
    readonly nodes: number;
    /** Each client request and its node, as text. */
    readonly requests: readonly string[];
    /** How often timers could fire, or null if there was no limit. */
    readonly timeouts: number | null;
    /** How far the clocks could advance, in ticks. */
    readonly clockTicks: number;
    /** How often each fault could happen. */
    readonly faults: Readonly<Record<'drops' | 'duplicates' | 'crashes' | 'persistFailures', number>>;
    /** Whether the messages between two nodes arrived in order. */
    readonly fifo: boolean;
  };
  /** The limit that stopped the search, if any. */
  readonly bound?: Bound;
  /** The violation, if one was found. */
  readonly violation?: Violation;
  /** The number of distinct states. With symmetry reduction, equivalent states count once. */
  readonly states: number;
  /** The number of transitions taken, including those that led to a known state. */
  readonly transitions: number;
  /** The greatest distance from an initial state that the search reached, in steps. */
  readonly depth: number;
  /** The number of terminal states, in which only faults can still happen. */
  readonly terminals: number;
  /** The real time that the search took, in seconds. */
  readonly seconds: number;
  /** The number of distinct states found per second. */
  readonly statesPerSecond: number;
  /** For each `sometimes` condition that held, the number of steps to the first state where it did. */
  readonly reached: Readonly<Record<string, number>>;
  /** The names of the `sometimes` conditions that never held. */
  readonly neverHeld: readonly string[];
  /** The properties that this search could not decide, each with the reason. */
  readonly undecided: Readonly<Record<string, string>>;
}

/** A counterexample found by a search. */
export interface Violation {
  /** The kind of property that was violated, or `throws` if a step threw. */
  readonly kind: 'always' | 'finally' | 'eventually' | 'throws';
  /** The name of the property. */
  readonly property: string;
  /** A description of the failure. */
  readonly why: string;
  /** The shortest path to the violation, or a path to the start of `loop`. */
  readonly trace: Trace;
  /** For `eventually`, the steps that can repeat forever after `trace`. Empty if `trace` ends in a terminal state. */
  readonly loop: readonly TraceStep[];
}

/** A path through the state space, as text. */
export interface Trace {
  /** A description of the initial state. */
  readonly start: string;
  /** The steps, in order. */
  readonly steps: readonly TraceStep[];
}
