/**
 * Searches for the same failure with fewer nodes before shrinking. The shrinker cannot reduce the node count itself,
 * because a different count changes the whole run.
 */
import type { Chooser } from '../choices/chooser.ts';
import { DelegatingChooser } from '../choices/delegating-chooser.ts';
import { RecordingChooser } from '../choices/recording-chooser.ts';
import type { Span } from '../choices/schedule.ts';
import { isSameFailure, type Violation } from '../outcome.ts';
import type { Runnable } from './runnable.ts';
import type { ShrinkBudget } from './shrink-budget.ts';
import { chooserOf, type Strategy } from './strategy.ts';

/** The label of the choice that sets the number of nodes. */
const NODES = 'nodes';
/** The number of seeds tried for each smaller group size. */
const SEEDS = 100;
/** The fraction of the shrink budget that this search may use. */
const PART = 1 / 4;

/** Returns the spans of a failing run with the fewest nodes found, or `undefined` if no smaller group fails. */
export async function inSmallerWorld(
  runnable: Runnable,
  spans: readonly Span[],
  failure: Violation,
  strategy: Strategy,
  budget: ShrinkBudget,
): Promise<readonly Span[] | undefined> {
  const nodes = spans[0]?.choices.find(({ label }) => label === NODES)?.value ?? 0;
  for (let fewer = 0; fewer < nodes; fewer++) {
    for (let seed = 0; seed < SEEDS && !budget.isSpentBy(PART); seed++) {
      budget.spend(failure.events);
      const recorder = new RecordingChooser(new SizedChooser(chooserOf(seed, strategy), fewer));
      const { violation } = await runnable.run(recorder);
      if (isSameFailure(violation, failure)) return recorder.spans;
    }
  }
  return undefined;
}

/** Fixes the number of nodes and delegates all other choices. */
class SizedChooser extends DelegatingChooser {
  readonly #nodes: number;

  constructor(inner: Chooser, nodes: number) {
    super(inner);
    this.#nodes = nodes;
  }

  override choose(label: string, n: number): number {
    return label === NODES ? this.#nodes : this.inner.choose(label, n);
  }
}
