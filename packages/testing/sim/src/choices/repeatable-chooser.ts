/** Keeps a run's choices by position. Unlike `RecordingChooser`, it builds no labels, so every run can afford it. */
import type { Chooser, Occasion } from './chooser.ts';
import { DelegatingChooser } from './delegating-chooser.ts';
import { RandomChooser } from './random-chooser.ts';

export class RepeatableChooser extends DelegatingChooser {
  readonly #values: number[] = [];
  readonly #skipped = new Set<number>();
  #events = 0;

  override choose(label: string, n: number): number {
    const value = this.inner.choose(label, n);
    this.#values.push(value);
    return value;
  }

  override begin(occasion: Occasion): boolean {
    const happens = this.inner.begin(occasion);
    if (!happens) this.#skipped.add(this.#events);
    this.#events++;
    return happens;
  }

  within(occasion: Occasion): void {
    this.inner.within?.(occasion);
  }

  /** Returns a chooser that makes the same choices, and then pseudorandom ones. */
  repeat(): Chooser {
    const values = this.#values.values();
    const others = new RandomChooser(1);
    let events = 0;
    return {
      choose: (label, n) => (values.next().value ?? others.choose(label, n)) % n,
      begin: (occasion) => {
        // A chooser that watches for stalls must still see progress.
        this.within(occasion);
        return !this.#skipped.has(events++);
      },
    };
  }
}
