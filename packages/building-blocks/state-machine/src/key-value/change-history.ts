/** The most recent changes of a store, limited by count and by size. The oldest are dropped first. */

/** The keys of dropped changes are remembered for this many times as many changes as are kept in full. */
const DROPPED_KEYS_FACTOR = 16;

export interface Change {
  readonly key: string;
  readonly revision: number;
  readonly bytes: number;
}

/** @internal */
export class ChangeHistory<C extends Change> {
  /** Changes up to this revision have been dropped. */
  forgotten = 0;
  private readonly countMax: number;
  private readonly bytesMax: number;
  private kept: (C | undefined)[] = [];
  /** How many changes at the front of `kept` have been dropped. */
  private gone = 0;
  private bytes = 0;
  /**
   * The keys of the latest dropped changes, oldest first, from `#keysGone` on. Revisions are consecutive, so the last has revision
   * `forgotten`. They affect no command's result and are not part of a snapshot.
   */
  #droppedKeys: string[] = [];
  #keysGone = 0;
  #keysLength = 0;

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

  /** Whether a change after `revision` to a key that `matches` has been dropped, or may have been. */
  mayHaveDropped(revision: number, matches: (key: string) => boolean): boolean {
    const keys = this.#droppedKeys;
    const first = keys.length - (this.forgotten - revision);
    if (first < this.#keysGone) return true;
    for (let at = first; at < keys.length; at++) if (matches(keys[at] as string)) return true;
    return false;
  }

  /** Drops the history and skips ahead to `revision`. A watch from an earlier revision then fails as compacted. */
  skipTo(revision: number): void {
    while (this.gone < this.kept.length) this.dropOldest();
    this.forgotten = revision;
    this.#droppedKeys = [];
    this.#keysGone = this.#keysLength = 0;
  }

  private rememberKey(key: string): void {
    const keys = this.#droppedKeys;
    keys.push(key);
    this.#keysLength += key.length;
    while (keys.length - this.#keysGone > DROPPED_KEYS_FACTOR * this.countMax || this.#keysLength > this.bytesMax)
      this.#keysLength -= (keys[this.#keysGone++] as string).length;
    if (this.#keysGone * 2 <= keys.length) return;
    this.#droppedKeys = keys.slice(this.#keysGone);
    this.#keysGone = 0;
  }

  private dropOldest(): void {
    const oldest = this.kept[this.gone] as C;
    this.kept[this.gone++] = undefined;
    this.bytes -= oldest.bytes;
    this.forgotten = oldest.revision;
    this.rememberKey(oldest.key);
    // Compact the array once half of it is dropped, so that the cost per change is constant.
    if (this.gone * 2 > this.kept.length) {
      this.kept = this.kept.slice(this.gone);
      this.gone = 0;
    }
  }
}
