/**
 * LMDB's native code prints to stderr whenever a commit runs out of space, and callers retry many times a second. After
 * such a failure, a commit therefore reaches LMDB only if it has a chance: the file can grow again, or the commit is
 * smaller or removes more than those that failed.
 */
import { performance } from 'node:perf_hooks';
import { lacksSpace } from './disk-errors.ts';
import { recordWrite, type Write } from './recorded-write.ts';

/** Pages also become free when a reader ends, so LMDB is tried after this time, which then doubles. @units milliseconds */
const RETRY_MIN = 10_000;
const PROBE_BYTES = 64 * 1024;

export class FullDisk {
  readonly #path: string;
  #bytesMin = Number.POSITIVE_INFINITY;
  #removalsMax = 0;
  readonly #since = performance.now();
  #retryAfter = RETRY_MIN;

  constructor(path: string) {
    this.#path = path;
  }

  /** Calls `write` synchronously, and returns a function that repeats its operations. @throws (rejects) ENOSPC */
  async admit(write: Write): Promise<Write> {
    const { bytes, removals, repeat } = recordWrite(write);
    const elapsed = performance.now() - this.#since;
    const mayFit = bytes < this.#bytesMin || removals > this.#removalsMax || elapsed >= this.#retryAfter;
    if (!mayFit && (await lacksSpace(this.#path, PROBE_BYTES)))
      throw Object.assign(new Error('ENOSPC: no space left on device'), { code: 'ENOSPC' });
    this.#bytesMin = Math.min(this.#bytesMin, bytes);
    this.#removalsMax = Math.max(this.#removalsMax, removals);
    this.#retryAfter = Math.max(RETRY_MIN, 2 * elapsed);
    return repeat;
  }
}
