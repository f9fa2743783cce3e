/**
 * Keeps the calls that this host's code cannot run, while their entity may be moving to a host that can. Later calls to
 * the entity wait behind them, so that all are bounced in order.
 */

import type { DeferredReply } from '@troupe/actors/host';
import type { CodeWaits } from '../activation/code-waits.ts';
import type { Need } from '../routing/placement.ts';
import { type Call, Outcome } from '../routing/protocol.ts';

type Held = (readonly [call: Call, reply: DeferredReply])[];

export class HeldCalls {
  private readonly waits: CodeWaits;
  private readonly resume: (call: Call, reply: DeferredReply, isRejected: boolean) => void;
  /** By `type/key`. */
  private readonly entities = new Map<string, Held>();

  /** @param resume Takes each call again if the entity stays. `isRejected` marks the one that no host can run. */
  constructor(waits: CodeWaits, resume: HeldCalls['resume']) {
    this.waits = waits;
    this.resume = resume;
  }

  /** Returns whether it has taken the call. @param need What this host lacks for the call, if anything. */
  hold(id: string, need: Need | undefined, call: Call, reply: DeferredReply): boolean {
    const earlier = this.entities.get(id);
    if (earlier !== undefined) return earlier.push([call, reply]) > 0;
    if (need === undefined) return false;
    const held: Held = [[call, reply]];
    const isGone = (): boolean => this.entities.get(id) !== held;
    this.entities.set(id, held);
    // The wait can last as long as an outage, so it ends with the call that began it.
    const isOver = (): boolean => isGone() || reply.settled;
    void this.waits.whileMoving(need, isOver).then(() => {
      if (isGone()) return;
      this.entities.delete(id);
      const rejected = reply.settled ? undefined : call[3];
      for (const [each, itsReply] of held) this.resume(each, itsReply, itsReply.settled || each[3] === rejected);
    });
    return true;
  }

  bounceAll(): void {
    for (const held of this.entities.values()) for (const [, reply] of held) reply.reply([Outcome.Moved]);
    this.entities.clear();
  }
}
