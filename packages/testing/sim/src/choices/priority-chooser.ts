/**
 * Prioritized random search. Each delay label gets a random priority on first use, which fixes its delay somewhere
 * between the minimum and the maximum. At `depth - 1` points chosen in advance, the label being asked gets a new
 * priority. A few links or nodes therefore stay slow for a long time, which uniform choices almost never produce. All
 * choices other than delays stay uniform.
 *
 * @paper Burckhardt et al.: A randomized scheduler with probabilistic guarantees of finding bugs (PCT, ASPLOS 2010).
 * Links and nodes take the role of the paper's threads.
 */
import type { Chooser } from './chooser.ts';
import { RandomChooser } from './random-chooser.ts';

/** The prefix of labels that choose a delay. */
export const DELAY = 'delay ';
/** The priority change points are picked among this many delay choices at the start of a run. */
const CHOICES_EXPECTED = 2_000;

/** A seeded chooser that keeps a few links or nodes slow for a long time (probabilistic concurrency testing). */
export class PriorityChooser implements Chooser {
  readonly #random: RandomChooser;
  readonly #priorities = new Map<string, number>();
  readonly #changes = new Set<number>();
  #made = 0;

  /**
   * @param seed An integer from 0 to 2^32 - 1.
   * @param depth The bug depth to target. Priorities change at `depth - 1` points of the run.
   */
  constructor(seed: number, depth = 3) {
    this.#random = new RandomChooser(seed);
    for (let change = 1; change < depth; change++) this.#changes.add(this.#random.choose('change', CHOICES_EXPECTED));
  }

  choose(label: string, n: number): number {
    if (n === 1) return 0;
    if (!label.startsWith(DELAY)) return this.#random.choose(label, n);
    let priority = this.#priorities.get(label);
    if (priority === undefined || this.#changes.has(this.#made)) {
      priority = this.#random.choose('priority', PRIORITIES);
      this.#priorities.set(label, priority);
    }
    this.#made++;
    return Math.floor((priority * n) / PRIORITIES);
  }

  begin(): boolean {
    return true;
  }
}

const PRIORITIES = 1_024;
