/**
 * Slows the callers of one node's entities while the subscribers of a topic are behind, by delaying the replies of the
 * handlers that published. Pausing the entity would also stop a subscriber that asks it.
 *
 * Once a topic's buffer is full, `ctx.publish` throws. That would lose a tell which is not stored, so such a tell
 * publishes beyond the limit and gets no reply until the buffer has drained. Its router bounds the number of these.
 */

import type { BareKernel, Bottleneck } from '@troupe/actors/host';

/** The longest delay below the limit, in milliseconds. The subscriber may be stuck, or be waiting for the reply. */
const DELAY_MAX = 500;

/** The result of publishing a payload to subscribers that are behind. */
export class Slowdown {
  readonly bottlenecks: readonly Bottleneck[];
  readonly isBeyondLimit: boolean;

  constructor(bottlenecks: readonly Bottleneck[], isBeyondLimit: boolean) {
    this.bottlenecks = bottlenecks;
    this.isBeyondLimit = isBeyondLimit;
  }
}

export class SlowedReplies {
  private readonly timers: BareKernel['timers'];
  /** The replies, each with the shard of its entity. */
  private readonly waiting = new Map<() => void, number>();

  constructor({ timers }: BareKernel) {
    this.timers = timers;
  }

  add(shard: number, slowdowns: readonly Slowdown[], reply: () => void): void {
    const left = new Set(slowdowns.flatMap(({ bottlenecks }) => bottlenecks));
    const over = Promise.withResolvers<void>();
    const send = (): void => {
      if (!this.waiting.delete(send)) return;
      this.timers.cancel(timer);
      over.resolve();
      reply();
    };
    const timer = slowdowns.some(({ isBeyondLimit }) => isBeyondLimit) ? undefined : this.timers.after(DELAY_MAX, send);
    this.waiting.set(send, shard);
    for (const bottleneck of left)
      bottleneck.onClear(() => left.delete(bottleneck) && left.size === 0 && send(), over.promise);
  }

  /** Ends the delays in a shard that is closing. */
  sendAll(shard: number): void {
    for (const [send, its] of this.waiting) if (its === shard) send();
  }
}
