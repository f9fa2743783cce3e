/**
 * The most recent changes of a store, limited by count and by size. The oldest are dropped first.
 *
 * Revisions are consecutive, so the history is ring buffers indexed by revision. Dropping a change reads only those, and
 * not the change itself, which has usually left the CPU's cache.
 */

/** The keys of dropped changes are remembered for this many times as many changes as are kept in full. */
const DROPPED_KEYS_FACTOR = 16;
/** The length of every ring is a power of two. */
const SLOTS_MIN = 8;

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
  private count = 0;
  private bytes = 0;
  #changes = ringOf<C | undefined>(SLOTS_MIN, undefined);
  #sizes = ringOf(SLOTS_MIN, 0);
  /** It also has the keys of the latest dropped changes. They affect no command's result and are not part of a snapshot. */
  #keys = ringOf(SLOTS_MIN, '');
  #droppedKeys = 0;
  #droppedKeysLength = 0;

  constructor(countMax: number, bytesMax: number) {
    this.countMax = countMax;
    this.bytesMax = bytesMax;
  }

  add(change: C): void {
    const { revision } = change;
    // A machine that wraps the store may have raised its revision.
    if (revision !== this.forgotten + this.count + 1) this.skipTo(revision - 1);
    if (this.count === this.countMax) this.dropOldest();
    if (this.count === this.#changes.length) {
      this.#changes = doubled(this.#changes, revision, undefined);
      this.#sizes = doubled(this.#sizes, revision, 0);
    }
    if (this.count + this.#droppedKeys === this.#keys.length) this.#keys = doubled(this.#keys, revision, '');
    const slot = slotOf(this.#changes, revision);
    this.#changes[slot] = change;
    this.#sizes[slot] = change.bytes;
    this.#keys[slotOf(this.#keys, revision)] = change.key;
    this.count++;
    this.bytes += change.bytes;
    while (this.bytes > this.bytesMax) this.dropOldest();
  }

  /** Yields the changes after a revision, oldest first. */
  *after(revision: number): Generator<C, void> {
    for (let next = Math.max(revision, this.forgotten) + 1; next <= this.forgotten + this.count; next++)
      yield this.#changes[slotOf(this.#changes, next)] as C;
  }

  /** Whether a change after `revision` to a key that `matches` has been dropped, or may have been. */
  mayHaveDropped(revision: number, matches: (key: string) => boolean): boolean {
    if (this.forgotten - revision > this.#droppedKeys) return true;
    for (let next = revision + 1; next <= this.forgotten; next++) if (matches(this.keyOf(next))) return true;
    return false;
  }

  /** Drops the history and skips ahead to `revision`. A watch from an earlier revision then fails as compacted. */
  skipTo(revision: number): void {
    while (this.count > 0) this.dropOldest();
    this.forgotten = revision;
    this.#keys.fill('');
    this.#droppedKeys = this.#droppedKeysLength = 0;
  }

  private keyOf(revision: number): string {
    return this.#keys[slotOf(this.#keys, revision)] as string;
  }

  private dropOldest(): void {
    const slot = slotOf(this.#changes, ++this.forgotten);
    this.#changes[slot] = undefined;
    this.count--;
    this.bytes -= this.#sizes[slot] as number;
    this.#droppedKeys++;
    this.#droppedKeysLength += this.keyOf(this.forgotten).length;
    while (this.#droppedKeys > DROPPED_KEYS_FACTOR * this.countMax || this.#droppedKeysLength > this.bytesMax) {
      const oldest = this.forgotten - --this.#droppedKeys;
      this.#droppedKeysLength -= this.keyOf(oldest).length;
      this.#keys[slotOf(this.#keys, oldest)] = '';
    }
  }
}

const ringOf = <T>(length: number, empty: T): T[] => new Array<T>(length).fill(empty);

const slotOf = (ring: readonly unknown[], revision: number): number => revision & (ring.length - 1);

/** Returns a ring with twice the slots of a full one, whose items have the revisions just below `end`. */
function doubled<T>(ring: readonly T[], end: number, empty: T): T[] {
  const larger = ringOf(2 * ring.length, empty);
  for (let revision = end - ring.length; revision < end; revision++)
    larger[slotOf(larger, revision)] = ring[slotOf(ring, revision)] as T;
  return larger;
}
