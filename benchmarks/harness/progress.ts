/** Shows the current job on one terminal line. Prints nothing without a terminal, to keep logs readable. */
export class Progress {
  readonly #stream = process.stderr;
  readonly #total: number;
  #done = 0;

  constructor(total: number) {
    this.#total = total;
  }

  show(what: string): void {
    this.#done++;
    if (!this.#stream.isTTY) return;
    this.clear();
    this.#stream.write(`[${this.#done}/${this.#total}] ${what}`.slice(0, this.#stream.columns));
  }

  clear(): void {
    if (!this.#stream.isTTY) return;
    this.#stream.clearLine(0);
    this.#stream.cursorTo(0);
  }
}
