/**
 * The calls that wait behind a plain tell, whose handler could otherwise exceed the limit of the outbox or of a topic's
 * buffer. No caller would retry that tell, and a handler's own I/O must not run twice, so the tell does not start.
 *
 * A subscriber may be waiting for one of these calls. Asks are therefore rejected once the pause has lasted for a while.
 */

import { actorError } from '@troupe/actors';
import type { Timer } from '@troupe/actors/host';
import { Fifo, type Work } from '../delivery/work.ts';
import { nameOf } from '../errors.ts';
import { Outcome } from '../routing/protocol.ts';
import type { Activation } from './activation.ts';

/** Asks are rejected when no call has started for this many milliseconds. */
const STALL = 3_000;

/** Returns whether a call is a plain tell that cannot start. If so, the entity is resumed when that may have changed. */
export function mustPause(activation: Activation, { mustCommit, kind }: Work): boolean {
  if (!mustCommit) return false;
  if (activation.contents.outbox?.isOverLimit) return true;
  const bottleneck = activation.surroundings.pressure.limitOf(activation.type.name, kind as string);
  bottleneck?.onClear(activation.calls.resume);
  return bottleneck !== undefined;
}

export class PausedCalls {
  private readonly activation: Activation;
  private calls = new Fifo<Work>();
  private timer: Timer | undefined = undefined;
  private isStalled = false;

  constructor(activation: Activation) {
    this.activation = activation;
  }

  get isEmpty(): boolean {
    return this.calls.peek() === undefined;
  }

  add(work: Work): void {
    const { activation } = this;
    const { surroundings, type } = activation;
    if (work.callerNode !== undefined) surroundings.pressure.notify(work.callerNode, type.name, undefined);
    if (this.isStalled && work.kind !== null && !work.cannotRetry) work.answer([Outcome.Error, this.errorFor(work)]);
    else this.calls.push(work);
  }

  /** Removes the first call, if it can start. */
  next(): Work | undefined {
    if (!mustPause(this.activation, this.calls.peek() as Work)) {
      this.endStall();
      return this.calls.shift();
    }
    this.timer ??= this.activation.kernel.timers.after(STALL, () => {
      const calls = this.takeAll();
      this.isStalled = true;
      for (const work of calls) this.add(work);
    });
    return undefined;
  }

  close(): Work[] {
    this.endStall();
    return this.takeAll();
  }

  private takeAll(): Work[] {
    const calls = this.calls.toArray();
    this.calls = new Fifo();
    return calls;
  }

  private endStall(): void {
    this.activation.kernel.timers.cancel(this.timer);
    this.timer = undefined;
    this.isStalled = false;
  }

  private errorFor({ kind }: Work): Error {
    const { type, key, contents } = this.activation;
    const cause = contents.outbox?.isOverLimit ? 'the receivers of its outbox' : 'a subscriber that is far behind';
    const message = `Cannot run '${kind}' on ${nameOf(type.name, key)}: earlier tells are waiting for ${cause}. The call changed nothing. Try again later.`;
    return actorError('TROUPE_MAILBOX_FULL', message, { type: type.name, key, kind, isPaused: true });
  }
}
