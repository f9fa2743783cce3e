/** The key-value API over a Raft handle. */

import { KeyValueStore as ReplicatedStore } from '@troupe/replication';
import type { KeyValueAnswer, KeyValueCommand, KeyValueQuery, KeyValueResult } from '../index.ts';
import { clientErrors } from './client/rejections.ts';
import type { RaftHandle, ReadOptions } from './handle.ts';

/** A handle to a cluster that runs the `keyValue()` machine. */
export type KeyValueHandle = RaftHandle<KeyValueCommand, KeyValueQuery, KeyValueResult, KeyValueAnswer>;

/**
 * A replicated key-value store with transactions, ranges, watches and leases. A rejected command throws TROUPE_RAFT_REFUSED,
 * and a watch that has fallen too far behind throws TROUPE_RAFT_COMPACTED.
 *
 * @example
 * ```ts
 * using store = new raft.KeyValueStore(handle);
 * const revision = await store.put('greeting', 'hello');
 * await store.compareAndSet('greeting', { revision }, 'goodbye');
 * ```
 */
export class KeyValueStore extends ReplicatedStore<KeyValueHandle, ReadOptions> {
  /** @throws TROUPE_OPTION_INVALID if `handle` is not a handle */
  constructor(handle: KeyValueHandle) {
    super(handle, clientErrors, { consistency: 'stale' });
  }
}
