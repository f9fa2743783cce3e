/** Counts finished orders, and shows a progress bar and notes on stderr. */
import { progressLine } from '../../index-words/progress-line.ts';

/** The bar is redrawn this many times in a terminal. Elsewhere it is printed as separate lines. */
const UPDATES = process.stderr.isTTY ? 200 : 10;
const CLEAR_LINE = process.stderr.isTTY ? '\r\x1b[K' : '';

export class Progress {
  readonly #total: number;
  readonly #isQuiet: boolean;
  #done = 0;
  #waiting: { readonly count: number; readonly resolve: () => void }[] = [];

  constructor(total: number, isQuiet: boolean) {
    this.#total = total;
    this.#isQuiet = isQuiet;
  }

  advance(): void {
    const done = ++this.#done;
    for (const { count, resolve } of this.#waiting) if (done >= count) resolve();
    this.#waiting = this.#waiting.filter(({ count }) => done < count);
    if (this.#isQuiet || (done % Math.ceil(this.#total / UPDATES) !== 0 && done < this.#total)) return;
    const end = process.stderr.isTTY && done < this.#total ? '' : '\n';
    process.stderr.write(`${CLEAR_LINE}${progressLine('ordering', done, this.#total, 'orders')}${end}`);
  }

  /** Resolves when this share of the orders has finished. */
  async reached(share: number): Promise<void> {
    const count = share * this.#total;
    if (this.#done < count) await new Promise<void>((resolve) => this.#waiting.push({ count, resolve }));
  }

  note(text: string): void {
    if (!this.#isQuiet) process.stderr.write(`${CLEAR_LINE}  ${text}\n`);
  }
}
