/** The term of each entry in a log, run-length encoded. */
import type { LogIndex, Term } from '../../index.ts';

export class TermRuns {
  /** Each run lasts from `start` to the next run. The first starts at the log's base. */
  private runs: { readonly start: number; readonly term: Term }[];
  private last: number;

  /** Creates an empty log after `base`. */
  constructor(base: LogIndex, term: Term) {
    this.runs = [{ start: base, term }];
    this.last = base;
  }

  /** Undefined before the base and after the end. */
  at(index: number): Term | undefined {
    if (index > this.last) return undefined;
    return this.runs.findLast(({ start }) => start <= index)?.term;
  }

  /** Replaces the terms from `index` on. */
  append(index: number, terms: Iterable<Term>): void {
    this.runs = this.runs.filter(({ start }) => start < index);
    this.last = index - 1;
    for (const term of terms) {
      this.last++;
      if (this.runs.at(-1)?.term !== term) this.runs.push({ start: this.last, term });
    }
  }

  /** Drops the terms before `index`, which becomes the base. */
  compact(index: LogIndex, term: Term): void {
    this.runs = [{ start: index, term }, ...this.runs.filter(({ start }) => start > index)];
    this.last = Math.max(this.last, index);
  }
}
