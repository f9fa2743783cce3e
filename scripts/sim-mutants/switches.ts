/** The run-time half of `instrument`. A mutant is identified by its index in the sample. */
export class Switches {
  /** The mutants whose code has run since the last reset. */
  readonly reached = new Set<number>();
  /** The reached mutants that may have changed a value or an effect. The others cannot change the run. */
  readonly changed = new Set<number>();
  #active = new Set<number>();

  reset(active: readonly number[]): void {
    this.#active = new Set(active);
    this.reached.clear();
    this.changed.clear();
  }

  isActive(mutant: number): boolean {
    return this.#active.has(mutant);
  }

  /** Records code with side effects, which only a run of the mutant can compare. */
  enter(mutant: number): boolean {
    this.reached.add(mutant);
    this.changed.add(mutant);
    return this.isActive(mutant);
  }

  /** Records whether an expression without side effects differs from its mutant. Returns the original value. */
  compare(mutant: number, value: unknown, mutated: () => unknown): unknown {
    if (this.changed.has(mutant)) return value;
    this.reached.add(mutant);
    try {
      if (!Object.is(value, mutated())) this.changed.add(mutant);
    } catch {
      this.changed.add(mutant);
    }
    return value;
  }
}

export const switches = new Switches();
