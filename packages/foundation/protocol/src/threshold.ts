/**
 * Declares internal thresholds: batch, page and cache sizes, checkpoint intervals and inline limits. A simulated run is
 * too short to reach their real values, so Troupe's own simulations replace some of them with tiny ones.
 *
 * A threshold may change the cost of an operation, but never its result. A limit that the manual promises, or that is
 * part of a format, is a plain constant.
 *
 * @paper Zhou et al.: FoundationDB (SIGMOD 2021) §4
 */

/** An internal size or count. Read `value` where it is used, not while a module loads. */
export interface Threshold {
  /** Only a simulation ever writes this field, so V8 compiles it as a constant everywhere else. */
  readonly value: number;
}

/** Returns one of a threshold's tiny values, or undefined for its real value. */
export type ThresholdPicker = (name: string, tiny: readonly number[]) => number | undefined;

class Declared implements Threshold {
  declare value: number;
  readonly update: () => void;

  constructor(pick: () => number) {
    this.value = pick();
    this.update = () => {
      this.value = pick();
    };
  }
}

const declared: Declared[] = [];
let picker: ThresholdPicker | undefined;

/**
 * Declares a threshold. Call it at the top level of a module.
 *
 * @param name Identifies the threshold in simulations, as `package.module.purpose`.
 * @param tiny The values that a simulation may use instead. The code must be correct with each.
 */
export function threshold(name: string, value: number, tiny: readonly number[]): Threshold {
  const made = new Declared(() => picker?.(name, tiny) ?? value);
  declared.push(made);
  return made;
}

/** Sets the thresholds of this thread, including those of modules that load later. `undefined` restores them. */
export function pickThresholds(pick: ThresholdPicker | undefined): void {
  if (pick === picker) return;
  picker = pick;
  for (const each of declared) each.update();
}
