/** The end of a log, from index `start` on, held in memory. Older entries are in LMDB. */

export class LogTail {
  /** The index of the first entry, or of the next one if the tail is empty. */
  start: number;
  private entries: Uint8Array[] = [];

  constructor(start: number) {
    this.start = start;
  }

  /** The index after the last entry. */
  get end(): number {
    return this.start + this.entries.length;
  }

  /** Drops the entries from `from` on. If `from` is below `start`, the tail now starts there. */
  truncate(from: number): void {
    if (from < this.start) this.restart(from);
    else this.entries.length = from - this.start;
  }

  push(entry: Uint8Array): void {
    this.entries.push(entry);
  }

  /** Releases the entries below `index`, which have been checkpointed or compacted. */
  forget(index: number): void {
    if (index <= this.start) return;
    if (index >= this.end) this.restart(index);
    else {
      this.entries = this.entries.slice(index - this.start);
      this.start = index;
    }
  }

  slice(from: number, to: number): Uint8Array[] {
    return this.entries.slice(from - this.start, to - this.start);
  }

  private restart(start: number): void {
    this.start = start;
    this.entries = [];
  }
}
