/** An operation that a client has accepted, and the limits on the operations that travel together. */
import type { NodeId } from '@troupe/protocol';
import { type Threshold, threshold } from '@troupe/protocol/internal';
import type { Operation, Result } from '../data/operations.ts';
import type { Failure } from '../errors.ts';

export interface Call {
  operation: Operation;
  readonly done: (result: Result) => void;
  isAbandoned: (() => boolean) | undefined;
  /** Whether the turn in which it was submitted has yet to end. */
  isUnsent: boolean;
  readonly startedAt: number;
  /** Whether the call has not been passed to a coordinator yet. */
  isNew: boolean;
  /** Whether this is the second attempt of a direct read. */
  readonly isRetry: boolean;
  /** The coordinators that have failed this call in the current round. */
  tried: readonly NodeId[];
  /** The first rejection by a member. It explains a failure better than a later member's silence. */
  rejection: Failure | undefined;
}

export const BATCH_LENGTH_MAX: Threshold = threshold('dht.call.batchLengthMax', 256, [2, 5]);
export const BATCH_BYTES_MAX: Threshold = threshold('dht.call.batchBytesMax', 2 ** 18, [64, 1_024]);
/** The longest time that is allowed for data in transit, as a multiple of `retryTicks`. */
const TRANSIT_PERIODS_MAX = 10;

/** Returns how much longer to wait for a reply that follows this much data. It assumes a slow link of about 1 MiB/s. */
export function transitTicks(bytes: number, retryTicks: number): number {
  return Math.min(Math.floor(bytes / 1_024), TRANSIT_PERIODS_MAX * retryTicks);
}

export function bytesOf({ operation }: Pick<Call, 'operation'>): number {
  return operation.key.length + (operation.kind === 'put' ? operation.value.length : 0);
}
