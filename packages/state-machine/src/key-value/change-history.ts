/** The most recent changes of a store, limited by count and by size. The oldest are dropped first. */

export interface Change {
  readonly revision: number;
  readonly bytes: number;
}

export class ChangeHistory<C extends Change> {
  /** Changes up to this revision have been dropped. */
  forgotten = 0;
  private readonly countMax: number;
  private readonly bytesMax: number;
  private kept: C[] = [];
  /** How many changes at the front of `kept` have been dropped. */
  private gone = 0;
  private bytes = 0;

  constructor(countMax: number, bytesMax: number) {
    this.countMax = countMax;
    this.bytesMax = bytesMax;
  }

  add(change: C): void {
    this.kept.push(change);
    this.bytes += change.bytes;
    while (this.kept.length - this.gone > this.countMax || this.bytes > this.bytesMax) this.dropOldest();
  }

  /** Yields the changes after a revision, oldest first. */
  *after(revision: number): Generator<C, void> {
    let low = this.gone;
    let high = this.kept.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.kept[middle] as C).revision <= revision) low = middle + 1;
      else high = middle;
    }
    for (; low < this.kept.length; low++) yield this.kept[low] as C;
  }

  private dropOldest(): void {
    const oldest = this.kept[this.gone] as C;
    this.gone++;
    this.bytes -= oldest.bytes;
    this.forgotten = oldest.revision;
    // Compact the array once half of it is dropped, so that the cost per change is constant.
    if (this.gone * 2 > this.kept.length) {
      this.kept = this.kept.slice(this.gone);
      this.gone = 0;
    }
  }
}
