/**
 * Settles the commands that a client has given up on, before its next linearizable read. Such a command may still be in
 * a leader's log or on the network, so a read could miss it, and the caller's repeat would be applied as well.
 *
 * The client commits a `keep-session` that acknowledges the command. Any copy is then either earlier in the log, where
 * the read sees it, or later, where the session rejects it.
 */
import type { Scheduler } from '@troupe/service-kit';
import type { ClientSession } from './client-session.ts';

const RETRY_MILLISECONDS = 10;

/** Commits a session's `answeredBelow`, and calls `done` with whether that succeeded. */
export type Acknowledge = (session: ClientSession, done: (isCommitted: boolean) => void) => void;

/** Consecutive unknown outcomes of one session. */
interface Fence {
  readonly session: ClientSession;
  readonly acknowledge: Acknowledge;
  /** The highest sequence number among them. */
  sequence: number;
  /** The value of `count` after the last one. */
  count: number;
  /** A read waits for it, so it takes no more commands. Further timeouts could otherwise delay that read forever. */
  isAwaited: boolean;
}

/** @internal The commands of one client whose outcome is unknown. */
export class UnknownOutcomes {
  /** How many there have been. */
  count = 0;
  /** This many of them, from the oldest, are applied or can never be. */
  settled = 0;
  private readonly scheduler: Scheduler;
  private readonly fences: Fence[] = [];
  private readonly waiting = new Set<() => void>();

  constructor(scheduler: Scheduler) {
    this.scheduler = scheduler;
  }

  add(session: ClientSession, sequence: number, acknowledge: Acknowledge): void {
    const count = ++this.count;
    const last = this.fences.at(-1);
    if (last?.session !== session || last.isAwaited)
      this.fences.push({ session, acknowledge, sequence, count, isAwaited: false });
    else Object.assign(last, { sequence: Math.max(last.sequence, sequence), count });
  }

  /** Makes one attempt to settle the oldest commands, and then calls `onAttempt`. Concurrent calls share the attempt. */
  settle(onAttempt: () => void): void {
    const { fences, waiting } = this;
    const [first] = fences;
    if (first === undefined) return;
    const isRunning = waiting.size > 0;
    waiting.add(onAttempt);
    if (isRunning) return;
    first.isAwaited = true;
    const finish = (): void => {
      const callbacks = [...waiting];
      waiting.clear();
      for (const callback of callbacks) callback();
    };
    const done = (isCommitted: boolean): void => {
      if (!isCommitted) return void this.scheduler.after(RETRY_MILLISECONDS, finish);
      this.settled = first.count;
      fences.shift();
      finish();
    };
    const { session, sequence, acknowledge } = first;
    // An acknowledgement covers all earlier commands too, so it must wait until they have ended.
    if (session.isExpired || session.answeredBelow <= sequence) done(session.isExpired);
    else acknowledge(session, done);
  }
}
