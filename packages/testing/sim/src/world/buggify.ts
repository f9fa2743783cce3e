/**
 * Decides when `buggify(label)` tells simulated code to take a legal but rare path. Each label is enabled in some runs
 * only. An enabled label returns `true` occasionally, until the fault-free phase begins.
 *
 * @paper Zhou et al.: FoundationDB (SIGMOD 2021) §4
 */
import type { World } from './world.ts';

/** A label is enabled in one of RUNS runs, and then returns `true` for one of TIMES calls. */
const RUNS = 4;
const TIMES = 4;

/** The prefix of the choice labels used here. */
export const BUGGIFY = 'buggify ';

export class Buggify {
  readonly #world: World;
  readonly #isOn = new Map<string, boolean>();
  #isFaultFree = false;

  constructor(world: World) {
    this.#world = world;
  }

  /** Disables all labels for the fault-free phase. */
  calm(): void {
    this.#isFaultFree = true;
  }

  ask(label: string): boolean {
    if (this.#isFaultFree) return false;
    const isOn = this.#isOn.getOrInsertComputed(
      label,
      () => this.#world.choose(`${BUGGIFY}${label} is on`, RUNS) === RUNS - 1,
    );
    return isOn && this.#world.choose(`${BUGGIFY}${label}`, TIMES) === TIMES - 1;
  }
}
