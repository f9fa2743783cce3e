import { KeyValueStore as SharedKeyValueStore } from '@troupe/replication';
import type { KeyValueAnswer, KeyValueCommand, KeyValueQuery, KeyValueResult } from '@troupe/state-machine';
import { CLIENT_ERRORS } from './errors.ts';
import type { PbftHandle, ReadOptions } from './handle.ts';

/** A handle to a group that runs the `keyValue()` machine. */
export type KeyValueHandle = PbftHandle<KeyValueCommand, KeyValueQuery, KeyValueResult, KeyValueAnswer>;

/** A key-value API with transactions, ranges, watches and leases on a PBFT group. It has the same methods as Raft's `KeyValueStore`. */
export class KeyValueStore extends SharedKeyValueStore<KeyValueHandle, ReadOptions> {
  /** @throws TROUPE_OPTION_INVALID */
  constructor(handle: KeyValueHandle) {
    super(handle, CLIENT_ERRORS, {});
  }
}
