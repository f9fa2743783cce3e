/**
 * Enumerates all choice sequences of a deterministic function by rerunning it from the start. It is used where state
 * cannot be cloned: in an actor system, or within one step of a core.
 *
 * The choices of a run form a path in a tree. Each run repeats the previous path up to the deepest choice with an
 * untried value, takes that value, and continues with default choices. This depth-first search visits each path once
 * and stores only the current path.
 */
import type { Choose } from '@troupe/protocol';
import { simError } from '../errors.ts';

/** Limits for a search by replay. */
export interface ExhaustiveBounds {
  /**
   * The number of choices varied in each run. Later choices get their default, which makes the search non-exhaustive.
   *
   * @default 10_000
   */
  readonly maxChoices?: number;
  /**
   * The maximum number of runs.
   *
   * @default 1_000_000
   */
  readonly maxRuns?: number;
}

/** The default limits for `exhaust` and `exploreActors`. */
export const EXHAUSTIVE_DEFAULTS = {
  maxChoices: 10_000,
  maxRuns: 1_000_000,
} as const satisfies ExhaustiveBounds;

/** The result of `exhaust`. */
export interface ExhaustiveReport<V> {
  /** The first value other than `undefined` that a run returned. */
  readonly violation: V | undefined;
  /** The choices that produced the violation. */
  readonly choices: readonly number[];
  /** The number of runs performed. */
  readonly runs: number;
  /** The largest number of choices in one run. */
  readonly depth: number;
  /** Whether every sequence was tried. `false` if the search hit a limit or found a violation. */
  readonly exhaustive: boolean;
}

/**
 * Calls `run` once for every possible sequence of choices, until it returns a value other than `undefined`.
 *
 * @throws TROUPE_SIM_DEFINITION if `run` is not deterministic given its choices.
 * @example
 * ```ts
 * const { choices } = exhaust((choose) => (choose('a', 3) + choose('b', 3) === 4 ? 'sum is 4' : undefined));
 * console.log(choices); // [2, 2]
 * ```
 */
export function exhaust<V>(run: (choose: Choose) => V | undefined, bounds: ExhaustiveBounds = {}): ExhaustiveReport<V> {
  const { maxChoices, maxRuns } = { ...EXHAUSTIVE_DEFAULTS, ...bounds };
  const tree = new ChoiceTree(maxChoices);
  let runs = 0;
  let depth = 0;
  do {
    if (runs === maxRuns) return { violation: undefined, choices: [], runs, depth, exhaustive: false };
    runs++;
    const violation = run(tree.choose);
    depth = Math.max(depth, tree.depth);
    if (violation !== undefined) return { violation, choices: tree.path(), runs, depth, exhaustive: false };
  } while (tree.next());
  return { violation: undefined, choices: [], runs, depth, exhaustive: !tree.wasCut };
}

/** The current path through the tree of choices, and the alternatives that remain. */
export class ChoiceTree {
  /** Whether any run had more than `maxChoices` choices. */
  wasCut = false;
  readonly #maxChoices: number;
  readonly #values: number[] = [];
  readonly #widths: number[] = [];
  readonly #labels: string[] = [];
  /** For each choice, a predicate for the values to skip. */
  readonly #outs: ((value: number) => boolean)[] = [];
  readonly #given: readonly number[];
  #at = 0;

  /** The first run follows `path` instead of the default choices. */
  constructor(maxChoices: number = EXHAUSTIVE_DEFAULTS.maxChoices, path: readonly number[] = []) {
    this.#maxChoices = maxChoices;
    this.#given = path;
  }

  /** The number of distinct choice points visited over all runs. */
  met = 0;

  /** The number of choices so far in this run. */
  get depth(): number {
    return this.#at;
  }

  /** Returns the values of the varied choices in this run. */
  path(): number[] {
    return this.#values.slice(0, this.#at);
  }

  readonly choose: Choose = (label, n) => this.pick(label, n, nothing) as number;

  /** Like `choose`, but skips the values for which `out` is true. Returns `undefined` if that is all of them. */
  pick(label: string, n: number, out: (value: number) => boolean): number | undefined {
    const at = this.#at;
    const first = firstOf(n, out, 0);
    if (first === undefined) return undefined;
    this.#at++;
    if (at >= this.#maxChoices) {
      if (n > 1) this.wasCut = true;
      return first;
    }
    if (at === this.#values.length) {
      const value = this.#given[at] ?? first;
      this.met++;
      this.#values.push(value);
      this.#widths.push(n);
      this.#labels.push(label);
      this.#outs.push(out);
      return value;
    }
    if (this.#widths[at] !== n || this.#labels[at] !== label) {
      throw simError(
        'TROUPE_SIM_DEFINITION',
        `The run is not deterministic: the same choices led first to '${this.#labels[at]}' of ${this.#widths[at]}, then to ` +
          `'${label}' of ${n}. Get all time and randomness from the simulation.`,
      );
    }
    return this.#values[at] as number;
  }

  /** Advances to the next path. Returns `false` if none is left. */
  next(): boolean {
    this.#at = 0;
    for (let last = this.#values.length - 1; last >= 0; last--) {
      const after = (this.#values[last] as number) + 1;
      const value = firstOf(this.#widths[last] as number, this.#outs[last] ?? nothing, after);
      if (value !== undefined) {
        this.#values[last] = value;
        return true;
      }
      for (const list of [this.#values, this.#widths, this.#labels, this.#outs]) list.pop();
    }
    return false;
  }
}

const nothing = (): boolean => false;

/** Returns the first value, starting at `from`, that is not skipped. */
function firstOf(n: number, out: (value: number) => boolean, from: number): number | undefined {
  for (let value = from; value < n; value++) if (!out(value)) return value;
  return undefined;
}
