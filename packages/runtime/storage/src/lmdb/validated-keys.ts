/**
 * Validates a large table part by part, so that opening it takes a fixed time. LMDB gets a key only after the pages that
 * lead to it have been validated, with the checksums of their records. Damage therefore neither crashes the process nor
 * hides a record.
 *
 * It remembers ranges of keys and not pages, because a commit copies validated records to new pages.
 */

import { closeSync, openSync } from 'node:fs';
import type { Environment } from './environment.ts';
import { damaged } from './load-stores.ts';
import { type KeyRange, PageDamage, PageFile } from './page-file.ts';
import { dataFile } from './read-volume.ts';

/** One step reads about this many bytes. It limits both the delay of a read and the number of ranges. */
const STEP_BYTES = 2 ** 16;
/** Keys are held as Latin-1 strings, which sort as their bytes do. This sorts after all of them. */
const END = '\u0100';

const textOf = (key: Buffer): string => key.toString('latin1');

export class ValidatedKeys {
  private readonly path: string;
  private readonly environment: Environment;
  private readonly checkRecord: (key: Buffer, record: Buffer) => void;
  /** The start and the end of each validated range, ascending. */
  private readonly bounds: string[] = [];

  constructor(path: string, environment: Environment, checkRecord: ValidatedKeys['checkRecord']) {
    this.path = path;
    this.environment = environment;
    this.checkRecord = checkRecord;
  }

  /**
   * Validates the pages for a key, or for the keys just below it.
   *
   * @returns the bound of the validated range in that direction
   * @throws TROUPE_STORAGE_CORRUPT, TROUPE_STORAGE_TRUNCATED
   */
  cover(key: Buffer, isBelow = false): string {
    const text = textOf(key);
    if (this.countUpTo(text, isBelow) % 2 === 0) this.add(this.validate(key, isBelow));
    return this.bounds[this.countUpTo(text, isBelow) - (isBelow ? 1 : 0)] as string;
  }

  /** Like `Environment.keys`. It reads one validated range at a time. */
  keys(start: Buffer, end: Buffer, limit: number, reverse: boolean): Buffer[] {
    let keys: Buffer[] = [];
    for (let [low, high] = [start, end]; keys.length < limit && low.compare(high) < 0;) {
      const bound = this.cover(reverse ? high : low, reverse);
      const isLast = reverse ? bound <= textOf(low) : bound >= textOf(high);
      const middle = isLast ? (reverse ? low : high) : Buffer.from(bound, 'latin1');
      const [from, to] = reverse ? [middle, high] : [low, middle];
      keys = keys.concat(this.environment.keys(from, to, limit - keys.length, reverse));
      [low, high] = reverse ? [low, middle] : [middle, high];
    }
    return keys;
  }

  private validate(key: Buffer, isBelow: boolean): KeyRange {
    let file: number | undefined;
    try {
      const opened = (file = openSync(dataFile(this.path), 'r'));
      // A checkpoint may be extending the file, so only a short read shows where it ends.
      const visit = (): KeyRange =>
        new PageFile(opened, Infinity).visitAround(key, isBelow, STEP_BYTES, this.checkRecord);
      return this.environment.whilePinned(() => {
        try {
          return visit();
        } catch (error) {
          // The meta page may have been read while a checkpoint was writing it.
          if (error instanceof PageDamage) return visit();
          throw error;
        }
      });
    } catch (error) {
      throw damaged(this.path, error);
    } finally {
      if (file !== undefined) closeSync(file);
    }
  }

  private add({ low, high }: KeyRange): void {
    const [start, end] = [low === undefined ? '' : textOf(low), high === undefined ? END : textOf(high)];
    const [first, last] = [this.countUpTo(start, true), this.countUpTo(end, false)];
    // An odd count is inside a range, which the new one extends.
    this.bounds.splice(first, last - first, ...(first % 2 === 0 ? [start] : []), ...(last % 2 === 0 ? [end] : []));
  }

  /** Returns the number of bounds up to a key, or below it. */
  private countUpTo(key: string, isBelow: boolean): number {
    let [low, high] = [0, this.bounds.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const bound = this.bounds[middle] as string;
      if (isBelow ? bound < key : bound <= key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
