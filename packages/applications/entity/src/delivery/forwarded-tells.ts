/**
 * Counts the plain tells that handlers have sent, and that their receivers have not yet handled. Such a tell cannot throw
 * or wait, so an entity that is faster than its receiver would otherwise hide an unlimited backlog from `room()`.
 */

import type { BareKernel } from '@troupe/actors/host';
import { Bottleneck } from '@troupe/actors/internal';
import { TopicPressure } from './topic-pressure.ts';

/** For each pair of types. `room()` waits from this number until half of it is left. */
const PENDING_MAX = 4_096;

interface Backlog {
  pending: number;
  bottleneck: Bottleneck | undefined;
}

export class ForwardedTells {
  private readonly pressure: TopicPressure;
  private readonly backlogs = new Map<string, Backlog>();

  constructor(kernel: BareKernel) {
    this.pressure = kernel.use(TopicPressure);
  }

  /** Counts a tell between entities of these types, until the returned function is called. */
  add(sender: string, receiver: string): () => void {
    const pair = `${sender}/${receiver}`;
    const backlog = this.backlogs.getOrInsertComputed(pair, () => ({ pending: 0, bottleneck: undefined }));
    if (++backlog.pending >= PENDING_MAX && backlog.bottleneck === undefined)
      this.pressure.onBacklog(sender, receiver, (backlog.bottleneck = new Bottleneck()));
    return () => {
      if (--backlog.pending > PENDING_MAX / 2) return;
      const { bottleneck } = backlog;
      backlog.bottleneck = undefined;
      bottleneck?.clear();
    };
  }
}
