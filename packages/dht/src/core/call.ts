/** An operation that a client has accepted, and the limits on the operations that travel together. */
import type { NodeId } from '@troupe/protocol';
import type { Failure } from './errors.ts';
import type { Operation, Result } from './operations.ts';

export interface Call {
  readonly operation: Operation;
  readonly done: (result: Result) => void;
  readonly isAbandoned: (() => boolean) | undefined;
  readonly startedAt: number;
  /** Only the first attempt goes directly to the replicas. */
  isNew: boolean;
  /** The coordinators that have failed this call in the current round. */
  tried: readonly NodeId[];
  /** The first rejection by a member. It explains a failure better than a later member's silence. */
  rejection: Failure | undefined;
}

export const BATCH_LENGTH_MAX = 256;
export const BATCH_BYTES_MAX: number = 2 ** 18;

export function bytesOf({ operation }: Call): number {
  return operation.key.length + (operation.kind === 'put' ? operation.value.length : 0);
}
