/**
 * Lets the idle watches of a store share one query. A watch that follows the store alone repeats its query after every
 * commit, even if its keys have not changed.
 *
 * A watch that has caught up waits in a feed, which follows the keys of all its watches. The feed only moves their cursors
 * past changes that do not concern them. At the first change that does, the watch leaves and reads it with its own query.
 * No watch therefore waits for another's consumer, and each one checks for itself whether it has missed a change.
 */
import { onAbort, SetsByKey } from '@troupe/actors/internal';
import { threshold } from '@troupe/protocol/internal';
import type { RequestOptions } from '@troupe/service-kit';
import type { ChangesAnswer } from '@troupe/state-machine/internal';
import { type Bounds, bounds } from './key-range.ts';

/** Up to this many watches follow the store alone, because a wait in a feed delays a change by a round trip. */
const ALONE_MAX = threshold('replication.idle-watches.aloneMax', 8, [0, 1]);

/**
 * After changes that concern none of its watches, a feed pauses, so that it does not query after every commit. In a busy
 * store the pause is shorter, and lasts about this many revisions, so that the feed stays within the history. A
 * history that is shorter than the default could be overrun in any pause, so its feed has none.
 */
const PAUSE = { milliseconds: 10, revisions: 256 } as const;

/** How far a watch has read. */
export interface Cursor {
  after: number;
  fingerprints: readonly number[];
}

export interface KeySource {
  /** Yields the answers of the store, which need no values. It moves the cursor past each answer first. */
  follow(range: Bounds, cursor: Cursor, options: RequestOptions): AsyncIterable<ChangesAnswer>;
  isCompacted(error: unknown): boolean;
  now(): number;
  /** Ends early if the store's handle closes. */
  sleep(milliseconds: number): Promise<void>;
}

export class IdleWatches {
  /** The number of the store's watches, idle or not. */
  open = 0;
  readonly #source: KeySource;
  /** By timeout. */
  readonly #feeds = new Map<number | undefined, Feed>();

  constructor(source: KeySource) {
    this.#source = source;
  }

  /**
   * Waits until the range may have changed after the cursor, or the signal aborts.
   *
   * @returns false immediately if the watch must follow the store alone
   * @throws (rejects) the errors of following the store, except that it is compacted
   */
  async wait(range: Bounds, cursor: Cursor, { timeout, signal }: RequestOptions): Promise<boolean> {
    if (this.open <= ALONE_MAX.value || signal?.aborted === true) return false;
    const feed = this.#feeds.getOrInsertComputed(
      timeout,
      () => new Feed(this.#source, cursor, timeout, () => this.#feeds.delete(timeout)),
    );
    // A feed that is ahead has not checked its last changes against this range.
    if (feed.cursor.after > cursor.after) return false;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const waiter = { ...range, prefix: commonPrefix(range.from, range.to ?? ''), cursor, resolve, reject };
    const stopListening = signal && onAbort(signal, () => feed.release(waiter));
    feed.add(waiter);
    await promise.finally(stopListening);
    return true;
  }
}

interface Waiter extends Bounds {
  /** Every key of the range starts with this. */
  readonly prefix: string;
  readonly cursor: Cursor;
  resolve(): void;
  reject(error: unknown): void;
}

class Feed {
  /** No waiter's range has changed between its own cursor and this one. */
  cursor: Cursor;
  readonly #source: KeySource;
  readonly #timeout: number | undefined;
  readonly #onEmpty: () => void;
  /** By their prefix. */
  readonly #waiters = new SetsByKey<string, Waiter>();
  #prefixLengthMax = 0;
  #released = 0;
  #running: { readonly prefix: string; readonly ending: AbortController } | undefined;

  constructor(source: KeySource, cursor: Cursor, timeout: number | undefined, onEmpty: () => void) {
    this.cursor = { ...cursor };
    this.#source = source;
    this.#timeout = timeout;
    this.#onEmpty = onEmpty;
  }

  add(waiter: Waiter): void {
    this.#waiters.add(waiter.prefix, waiter);
    this.#prefixLengthMax = Math.max(this.#prefixLengthMax, waiter.prefix.length);
    const prefix = commonPrefix(waiter.prefix, this.#running?.prefix ?? waiter.prefix);
    if (prefix === this.#running?.prefix) return;
    this.#running?.ending.abort();
    this.#running = { prefix, ending: new AbortController() };
    void this.#run(prefix, this.#running.ending.signal);
  }

  release(waiter: Waiter): void {
    if (!this.#waiters.delete(waiter.prefix, waiter)) return;
    if (this.cursor.after > waiter.cursor.after) Object.assign(waiter.cursor, this.cursor);
    this.#released++;
    waiter.resolve();
    if (this.#waiters.size > 0) return;
    this.#running?.ending.abort();
    this.#onEmpty();
  }

  async #run(prefix: string, signal: AbortSignal): Promise<void> {
    const cursor = { ...this.cursor };
    const options = { signal, ...(this.#timeout !== undefined && { timeout: this.#timeout }) };
    let failure: { readonly error: unknown } | undefined;
    let answeredAt = this.#source.now();
    try {
      for await (const { changes, hasLongHistory } of this.#source.follow(bounds({ prefix }), cursor, options)) {
        // The answer may lack the keys of a waiter that has joined since.
        if (signal.aborted) return;
        const [released, revisions] = [this.#released, cursor.after - this.cursor.after];
        for (const { key, revision } of changes) this.#onChange(key, revision);
        this.cursor = { ...cursor };
        const elapsed = this.#source.now() - answeredAt;
        answeredAt += elapsed;
        if (!hasLongHistory || revisions === 0 || this.#released > released) continue;
        await this.#source.sleep(Math.min(PAUSE.milliseconds, Math.floor((elapsed * PAUSE.revisions) / revisions)));
      }
    } catch (error) {
      if (!this.#source.isCompacted(error)) failure = { error };
    }
    if (signal.aborted) return;
    for (const waiter of this.#waiters.keys().flatMap((each) => [...this.#waiters.of(each)])) {
      if (failure !== undefined) waiter.reject(failure.error);
      this.release(waiter);
    }
  }

  #onChange(key: string, revision: number): void {
    for (let length = Math.min(key.length, this.#prefixLengthMax); length >= 0; length--)
      for (const waiter of this.#waiters.of(key.slice(0, length))) {
        const { cursor, from, to } = waiter;
        if (revision > cursor.after && key >= from && (to === undefined || key < to)) this.release(waiter);
      }
  }
}

function commonPrefix(one: string, other: string): string {
  let length = 0;
  while (length < one.length && one[length] === other[length]) length++;
  return one.slice(0, length);
}
