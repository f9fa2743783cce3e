/** Storage for the durable records of a core. Each group member has its own. */

import { type Core, type CoreShape, clonePlain } from '@troupe/protocol';

/**
 * Stores the durable records of one incarnation of a group member. The runtime calls `load` until it succeeds, then
 * `append` any number of times, and finally `close`.
 */
export interface CoreStorage<S extends CoreShape> {
  /**
   * How long records last. `'thread'` records are lost when the node exits. A member that loses its records that way
   * could break its earlier promises, so it does not rejoin (`TROUPE_CORE_STORAGE_LOST`).
   */
  readonly lifetime: 'thread' | 'disk';
  /** Returns the fold of the records that earlier incarnations stored, or undefined if there are none. */
  load(): S['Durable'] | undefined | Promise<S['Durable'] | undefined>;
  /**
   * Returns whether `load` failed because another thread or process holds the storage. If so, it is retried for 60
   * seconds.
   */
  isInUse?(failure: unknown): boolean;
  /** Returns whether `load` failed because the disk is full. If so, it is retried until it succeeds. */
  isFull?(failure: unknown): boolean;
  /**
   * Appends a batch of records in order. The storage may replace records with their fold at any time.
   *
   * It is not called again until the previous call has settled. Records persisted in the meantime form the next batch,
   * so they share one sync.
   *
   * @returns A promise that resolves when these and all earlier records are durable, or undefined if they already are.
   * If it rejects, any prefix of the batch may have been stored.
   */
  append(records: readonly S['Record'][]): Promise<void> | undefined;
  /**
   * Returns whether an `append` error is permanent. If so, the member stops participating and rejects asks with the
   * error. By default errors are temporary, and the core retries.
   */
  isFinal?(failure: unknown): boolean;
  /**
   * Called when the incarnation ends. No further `append` follows, but one may still be in progress. Not called if the
   * thread is terminated.
   */
  close?(): void | Promise<void>;
}

/** A core's storage in memory, as `memoryStorage` returns it. */
export interface MemoryStorage<S extends CoreShape> extends CoreStorage<S> {
  /** The fold of all records. It is not a copy, so the caller must copy it immediately. */
  readonly durable: S['Durable'] | undefined;
}

/** The number of records that `memoryStorage` collects before it folds them. */
const UNFOLDED_MAX = 1_024;

/**
 * Creates a storage that keeps records in the heap of the node's thread. They survive a restart of the actor, but not
 * of its node. For that, use a storage on disk.
 *
 * Records are not copied when they are appended, so the core and its `fold` must not modify them afterwards.
 *
 * @param durable The initial durable state.
 * @param copy Copies the state for `load`. Replace it if records can contain more than plain data, such as refs.
 */
export function memoryStorage<S extends CoreShape>(
  core: Core<S>,
  durable?: S['Durable'],
  copy: <T>(value: T) => T = clonePlain,
): MemoryStorage<S> {
  let folded = durable;
  let records: S['Record'][] = [];
  const foldAll = () => {
    for (const record of records) folded = core.fold?.(folded, record);
    records = [];
  };
  return {
    lifetime: 'thread',
    get durable() {
      foldAll();
      return folded;
    },
    load() {
      return copy(this.durable);
    },
    append(group) {
      for (const record of group) records.push(record);
      if (records.length >= UNFOLDED_MAX) foldAll();
      return undefined;
    },
  };
}
