/**
 * Replays a schedule, which the shrinker may have edited. The k-th event with a label uses the k-th span with that
 * label. Within an event, each choice uses the span's next unused choice with the same label. A choice with no match is
 * 0, or pseudorandom in the fault-free phase. Matching by label keeps an edit in one part of a schedule from shifting
 * the rest.
 */
import { type Chooser, defaultChooser, type Occasion } from './chooser.ts';
import { RandomChooser } from './random-chooser.ts';
import { SETUP } from './recording-chooser.ts';
import type { Choice, Span } from './schedule.ts';

export class ReplayingChooser implements Chooser {
  readonly #waiting = new Map<string, { readonly spans: Span[]; next: number }>();
  #choices: readonly (Choice | undefined)[] = [];
  #taken: boolean[] = [];
  #first = 0;
  /** Makes the choices that the schedule does not contain. */
  #others: Chooser = defaultChooser;
  /** The choices of the setup that the run has not made, and that would have differed from the default. */
  readonly unusedSetup: Set<Choice>;

  constructor(spans: readonly Span[]) {
    for (const span of spans) {
      const queue = this.#waiting.get(span.label);
      if (queue === undefined) this.#waiting.set(span.label, { spans: [span], next: 0 });
      else queue.spans.push(span);
    }
    this.#open(SETUP);
    this.unusedSetup = new Set(this.#choices.filter((choice): choice is Choice => Boolean(choice?.value)));
  }

  choose(label: string, n: number): number {
    if (n === 1) return 0;
    for (let index = this.#first; index < this.#choices.length; index++) {
      const choice = this.#choices[index] as Choice;
      if (this.#taken[index] === true || choice.label !== label) continue;
      this.#taken[index] = true;
      while (this.#taken[this.#first] === true) this.#first++;
      if (choice.value >= n) return 0;
      this.unusedSetup.delete(choice);
      return choice.value;
    }
    return this.#others.choose(label, n);
  }

  calm(): void {
    this.#others = new RandomChooser(1);
  }

  begin(occasion: Occasion): boolean {
    return this.#open(occasion.label()) || occasion.mustHappen === true;
  }

  #open(label: string): boolean {
    const queue = this.#waiting.get(label);
    const span = queue?.spans[queue.next];
    if (queue !== undefined) queue.next++;
    this.#choices = span?.choices ?? [];
    this.#taken = [];
    this.#first = 0;
    return span?.skipped !== true;
  }
}
