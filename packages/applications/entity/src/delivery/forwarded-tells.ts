/**
 * Counts the plain tells that handlers have sent, and that their receivers have not yet handled. Such a tell cannot throw
 * or wait, so an entity that is faster than its receiver would otherwise hide an unlimited backlog from `room()`.
 */

import type { BareKernel } from '@troupe/actors/host';
import { Bottleneck } from '@troupe/actors/internal';
import { TopicPressure } from './topic-pressure.ts';

/** For each sending type. `room()` waits from this number until half of it is left. */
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

  /** Counts a tell from an entity of this type, until the returned function is called. */
  add(type: string): () => void {
    const backlog = this.backlogs.get(type) ?? { pending: 0, bottleneck: undefined };
    this.backlogs.set(type, backlog);
    if (++backlog.pending >= PENDING_MAX && backlog.bottleneck === undefined)
      this.pressure.onBacklog(type, (backlog.bottleneck = new Bottleneck()));
    return () => {
      if (--backlog.pending > PENDING_MAX / 2) return;
      const { bottleneck } = backlog;
      backlog.bottleneck = undefined;
      bottleneck?.clear();
    };
  }
}
