/** A reason for senders to wait, other than the mailbox or the lane of one target. */

import type { MessageOf } from '../nodes/control-messages.ts';

/** It clears once. A sender that still has to wait then gets a new one. */
export class Bottleneck {
  /** Passes a deadlock probe on to the actors that must make progress before it clears. */
  readonly follow: (probe: MessageOf<'probe'>) => void;
  private waiters: Set<() => void> | undefined = new Set();

  constructor(follow: Bottleneck['follow'] = () => {}) {
    this.follow = follow;
  }

  get isClear(): boolean {
    return this.waiters === undefined;
  }

  /** Calls `resume` once, immediately if it is clear. Resolving `over` cancels the wait. */
  onClear(resume: () => void, over?: Promise<void>): void {
    if (this.waiters === undefined) return resume();
    this.waiters.add(resume);
    void over?.then(() => this.waiters?.delete(resume));
  }

  clear(): void {
    const { waiters = [] } = this;
    this.waiters = undefined;
    for (const resume of waiters) resume();
  }
}
