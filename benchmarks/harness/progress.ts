/** Shows the current workload on stderr. A terminal gets one line that is rewritten, and a file gets a line for each. */
export class Progress {
  readonly #stream = process.stderr;
  readonly #startedAt = performance.now();
  readonly #total: number;
  readonly #writeLine: (line: string) => void;
  #done = 0;

  constructor(total: number, writeLine: (line: string) => void) {
    this.#total = total;
    this.#writeLine = writeLine;
  }

  show(what: string): void {
    const seconds = Math.round((performance.now() - this.#startedAt) / 1_000);
    const line = `[${++this.#done}/${this.#total}] ${seconds} s: ${what}`;
    this.clear();
    if (this.#stream.isTTY) this.#stream.write(line.slice(0, this.#stream.columns));
    else this.#writeLine(line);
  }

  clear(): void {
    if (!this.#stream.isTTY) return;
    this.#stream.clearLine(0);
    this.#stream.cursorTo(0);
  }
}
