/**
 * A sorted set of keys (by UTF-16 code units), stored in blocks of bounded size. An insertion or deletion touches one
 * block, and a lookup takes two binary searches. Blocks shared with a snapshot are copied on write.
 */
import { compareIds } from '@troupe/protocol';
import { type Threshold, threshold } from '@troupe/protocol/internal';

/** A block with more keys is split in two. */
export const BLOCK_MAX: Threshold = threshold('state-machine.ordered-keys.blockMax', 512, [4, 8]);

/** @internal A sorted set of strings. */
export class OrderedKeys {
  /** Each block is sorted and non-empty, and its keys precede those of the next. */
  private readonly blocks: string[][] = [];
  /** The blocks that are shared with a snapshot. */
  private kept: Set<readonly string[]> = new Set();

  /** Returns a read-only view of the current keys that later changes do not affect. */
  keep(): readonly (readonly string[])[] {
    this.kept = new Set(this.blocks);
    return [...this.blocks];
  }

  /** Adds a key that is greater than all others. */
  append(key: string): void {
    const last = this.blocks.length - 1;
    if (last < 0 || (this.blocks[last] as string[]).length >= BLOCK_MAX.value / 2) this.blocks.push([key]);
    else this.owned(last).push(key);
  }

  /** Adds a key, unless it is in the set. */
  add(key: string): void {
    const at = Math.max(0, this.blockOf(key));
    const block = this.blocks[at];
    if (block === undefined) {
      this.blocks.push([key]);
      return;
    }
    const place = placeOf(block, key);
    if (block[place] === key) return;
    const own = this.owned(at);
    own.splice(place, 0, key);
    if (own.length > BLOCK_MAX.value) this.blocks.splice(at + 1, 0, own.splice(BLOCK_MAX.value / 2));
  }

  /** Removes a key, if it is in the set. */
  delete(key: string): void {
    const at = this.blockOf(key);
    const block = this.blocks[at];
    if (block === undefined) return;
    const place = placeOf(block, key);
    if (block[place] !== key) return;
    const own = this.owned(at);
    own.splice(place, 1);
    if (own.length === 0) this.blocks.splice(at, 1);
  }

  /** Yields the keys from `from` on. */
  *from(from: string): Generator<string, void> {
    for (let at = Math.max(0, this.blockOf(from)); at < this.blocks.length; at++) {
      const block = this.blocks[at] as string[];
      for (let place = placeOf(block, from); place < block.length; place++) yield block[place] as string;
    }
  }

  /** Yields the keys less than `end`, or all keys, in descending order. */
  *before(end: string | undefined): Generator<string, void> {
    for (let at = end === undefined ? this.blocks.length - 1 : this.blockOf(end); at >= 0; at--) {
      const block = this.blocks[at] as string[];
      for (let index = end === undefined ? block.length : placeOf(block, end); index-- > 0;)
        yield block[index] as string;
    }
  }

  /** Returns a block that may be changed, copying it if it is shared. */
  private owned(at: number): string[] {
    const block = this.blocks[at] as string[];
    if (!this.kept.delete(block)) return block;
    const own = [...block];
    this.blocks[at] = own;
    return own;
  }

  /** Returns the index of the last block whose first key is at most `key`, or -1. */
  private blockOf(key: string): number {
    let low = 0;
    let high = this.blocks.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compareIds(this.blocks[middle]?.[0] as string, key) <= 0) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }
}

/** Returns the index at which the key is, or would be inserted. */
function placeOf(keys: readonly string[], key: string): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareIds(keys[middle] as string, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
