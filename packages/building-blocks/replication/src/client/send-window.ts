/** The batches that a dispatcher has in flight, and the limits on them. */
import type { NodeId } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import type { PendingCall } from './pending-call.ts';

/** Calls in flight. This is below the number of replies that a session keeps. */
const OUTSTANDING_MAX = threshold('replication.send-window.outstandingMax', 8_192, [2, 5]);
/**
 * Bytes in flight. Without this limit, a burst of large commands is rejected and resent again and again, and the replicas spend
 * all their time receiving it.
 */
export const OUTSTANDING_BYTES_MAX = threshold('replication.send-window.outstandingBytesMax', 1 << 24, [1_024]);

export interface Batch {
  readonly to: NodeId;
  readonly items: readonly PendingCall[];
  bytes: number;
  /** On the scheduler's clock. */
  readonly sentAt: number;
  /** When its oldest call was made, on the scheduler's clock. */
  readonly calledAt: number;
  /** It no longer counts as in flight. A late answer is still used. */
  isGivenUp: boolean;
}

export class SendWindow {
  readonly batches = new Set<Batch>();
  private calls = 0;
  private bytes = 0;

  get hasCapacity(): boolean {
    return this.calls < OUTSTANDING_MAX.value && this.bytes < OUTSTANDING_BYTES_MAX.value;
  }

  /** Begins an attempt of each call. */
  add(to: NodeId, items: readonly PendingCall[], sentAt: number, calledAt: number): Batch {
    const batch: Batch = { to, items, bytes: 0, sentAt, calledAt, isGivenUp: false };
    for (const item of items) {
      item.beginAttempt();
      item.batch = batch;
      batch.bytes += item.bytes;
    }
    this.batches.add(batch);
    this.calls += items.length;
    this.bytes += batch.bytes;
    return batch;
  }

  /** Ends the attempt of each call, unless the batch has been removed before. */
  remove(batch: Batch, isOutcomeUnknown: boolean): void {
    if (batch.isGivenUp) return;
    batch.isGivenUp = true;
    for (const item of batch.items) item.endAttempt(isOutcomeUnknown);
    this.batches.delete(batch);
    this.calls -= batch.items.length;
    this.bytes -= batch.bytes;
  }
}
