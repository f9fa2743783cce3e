/** Lets a consumer fetch more than its `concurrency` while its handlers take less time than an exchange with the queue. */

import { threshold } from '@troupe/protocol/internal';

/** A consumer with a lower concurrency delivers nearly in order, which the return of unstarted messages would change. */
const CONCURRENCY_MIN = 8;
/** The most messages in one reply, as a multiple of the concurrency. */
const FACTOR_MAX = threshold('queue.prefetch.factorMax', 4, [1, 2]);
/** How long prefetched messages wait for a free slot before they return to the queue, in milliseconds. */
export const PREFETCH_WAIT = 100;

export class Prefetch {
  private readonly concurrency: number;
  private last = { count: 0, sentAt: 0, repliedAt: 0 };

  constructor(concurrency: number) {
    this.concurrency = concurrency;
  }

  onReply(count: number, sentAt: number, repliedAt: number): void {
    this.last = { count, sentAt, repliedAt };
  }

  /** Returns how many messages to fetch, if all those of the last reply have finished by now. */
  wanted(now: number): number {
    const { concurrency } = this;
    const { count, sentAt, repliedAt } = this.last;
    const isQuick = now - repliedAt <= Math.min(2 * (repliedAt - sentAt), PREFETCH_WAIT / 2);
    if (!isQuick || count < concurrency || concurrency < CONCURRENCY_MIN) return concurrency;
    return Math.min(2 * count, FACTOR_MAX.value * concurrency);
  }
}
