/**
 * How an incarnation ends: timers and signal, then the running handler (cooperatively, within `shutdown`; after that the
 * incarnation is revoked), then the children, last started first, then the `stopped` hook, then its streams.
 */

import { cancelTimers } from '../actor-timers.ts';
import { Cell, Flag, KIND_MASK } from '../cell.ts';
import type { Chain } from '../chain.ts';
import type { Context } from '../context.ts';
import { actorError } from '../errors.ts';
import type { Kernel } from '../kernel.ts';
import { Taken } from '../mailbox/message-queue.ts';
import { Stat } from '../stats.ts';
import type { Child } from '../supervision/family.ts';
import { Steps } from '../supervision/steps.ts';
import { discardAll } from '../supervision/supervisor.ts';
import type { Timer } from '../timers.ts';
import type { Suspension } from './incarnation.ts';
import { KILLED, type StopReason } from './reason.ts';

export class Ending {
  private readonly kernel: Kernel;
  private readonly steps = new Steps();
  /** @see Lifecycle.limits */
  private readonly limits: Set<() => void>;

  constructor(kernel: Kernel, limits: Set<() => void>) {
    this.kernel = kernel;
    this.limits = limits;
  }

  /** Ends the incarnation: afterwards the cell is Failed, to be revived or finished. */
  end(cell: Cell, reason: StopReason, done: () => void): void {
    // The system ends: else all that is marked would be copied before it stops.
    if (cell === this.kernel.root.cell) this.kernel.snapshots.close();
    cell.recordWhole();
    cell.flags |= Flag.Stopping | Flag.Failed;
    const more = cell.extra;
    more.ending = [done];
    more.endingTook = 0;
    more.supervisor?.over();
    cancelTimers(cell);
    cell.ctx?.abortToStop();
    this.whenIdle(cell, () =>
      this.steps.run(() =>
        discardAll(more.children?.toArray() ?? [], this.steps, () => {
          this.stoppedHook(cell, reason, () => this.endStreams(cell, reason, () => this.over(cell, reason)));
        }),
      ),
    );
  }

  /** Nothing of the incarnation runs any more. */
  private over(cell: Cell, reason: StopReason): void {
    // A snapshot may have begun while it was stopping: it says so.
    cell.record();
    const more = cell.extra;
    // What a handler had asked for, and did not end to get, ends with its incarnation.
    cell.flags &= ~(Flag.Stopping | Flag.Leaving | Flag.Stash | Flag.Deferred);
    this.dropSignals(cell);
    // Those that its last handler, or the hook, has set.
    cancelTimers(cell);
    // What it left running, not awaited, no longer speaks for the actor.
    cell.ctx?.over();
    cell.state = undefined;
    this.kernel.monitors.incarnationEnded(cell);
    this.kernel.links.incarnationEnded(cell, endOf(cell, reason));
    const waiting = more.ending ?? [];
    more.ending = undefined;
    for (const resume of waiting) resume();
  }

  /** Runs when no handler does; a handler that does not end in time loses its incarnation. */
  private whenIdle(cell: Cell, run: () => void): void {
    if (!cell.isBusy) return run();
    // Also for a handler that is in its synchronous part: it may await what never comes.
    const ended = this.limit(cell, () => this.revoke(cell));
    (cell.extra.idle ??= []).push(() => {
      ended();
      run();
    });
  }

  /**
   * The time to shut down is for all of an actor's own work together, handler, hook and streams. Its children have theirs.
   *
   * @returns what is to be called when this part of the work has ended
   */
  private limit(cell: Cell, late: () => void): () => void {
    const { timers } = this.kernel;
    const more = cell.extra;
    const from = timers.now();
    let timer: Timer | undefined;
    const over = (): void => {
      timers.cancel(timer);
      this.limits.delete(measure);
    };
    const measure = (): void => {
      timers.cancel(timer);
      const time = this.kernel.timeToEnd(cell.policy, more.endingTook + timers.now() - from);
      if (time === Number.POSITIVE_INFINITY) return;
      timer = timers.after(time, () => {
        over();
        late();
      });
    };
    this.limits.add(measure);
    measure();
    return () => {
      over();
      more.endingTook += timers.now() - from;
    };
  }

  private tellLate(cell: Cell): void {
    this.kernel.host.log.warn({ actor: cell.toString() }, 'an actor did not stop in time; its incarnation is revoked');
    this.kernel.observers.tell({ type: 'revoked', actor: cell.ref });
  }

  private revoke(cell: Cell): void {
    // Ended by force meanwhile.
    if ((cell.flags & Flag.Suspended) === 0) return;
    this.tellLate(cell);
    const ctx = cell.ctx as Context;
    // Its message counts as ended: nobody waits for a handler that may never settle.
    const suspension = ctx.suspended as Suspension;
    cell.ended(suspension.kind);
    ctx.revoked = true;
    ctx.killed = true;
    // What it asked for after it was told to stop, too.
    ctx.abortToStop();
    ctx.letGo();
    ctx.question?.fail(
      actorError(
        'TROUPE_ASK_LOST',
        `Expected an answer from ${cell}, got none: it was stopped, and its handler did not end in time.`,
      ),
    );
    cell.flags &= ~Flag.Suspended;
    this.kernel.suspended.remove(suspension);
    const idle = cell.more?.idle ?? [];
    if (cell.more !== undefined) cell.more.idle = undefined;
    for (const run of idle) run();
  }

  private stoppedHook(cell: Cell, reason: StopReason, done: () => void): void {
    const hook = cell.type.spec.hooks?.stopped;
    // The last message is answered: what cleans up after it has the actor's own time, and not that of who had asked.
    cell.ctx?.cleanUp();
    // As in OTP, what is killed does not get to clean up: its handler may still be at work on the state.
    if (hook === undefined || endOf(cell, reason) === KILLED) return done();
    const { kernel } = this;
    const ctx = kernel.lifecycle.contextOf(cell);
    ctx.cleanUp();
    const failed = (error: unknown): void =>
      kernel.host.log.error({ actor: cell.toString(), err: error }, 'the stopped hook failed');
    let result: unknown;
    try {
      result = kernel.current.as(cell, () => ctx.carry(() => hook(cell.state, reason, ctx)));
    } catch (error) {
      failed(error);
    }
    if (typeof (result as PromiseLike<void> | undefined)?.then !== 'function') return done();
    this.inTime(cell, reason, (result as Promise<void>).then(undefined, failed), done);
  }

  /** The end of one that has nothing to wait for, and nobody to tell: most actors, when there are many. */
  finishPlain(cell: Cell, reason: StopReason): void {
    cell.recordWhole();
    const { ctx } = cell;
    if (ctx !== undefined) {
      cell.flags |= Flag.Stopping | Flag.Failed;
      ctx.abortToStop();
      // Those that a listener of its signal has set.
      cancelTimers(cell);
      ctx.over();
    }
    cell.state = undefined;
    this.finish(cell, reason);
  }

  /** Goes on when the last work of an incarnation has ended, or has had its time. */
  private inTime(cell: Cell, reason: StopReason, work: Promise<unknown>, done: () => void): void {
    let isOver = false;
    const once = (): void => {
      if (isOver) return;
      isOver = true;
      ended();
      done();
    };
    const ended = this.limit(cell, () => {
      this.tellLate(cell);
      // What ended by itself has a reason of its own, which says more.
      if (cell.ctx !== undefined && reason.kind === 'shutdown') cell.ctx.killed = true;
      once();
    });
    work.then(once, once);
  }

  /** The last of an actor: its mailbox goes to the dead letters, and whoever watches it is told. */
  finish(cell: Cell, reason: StopReason): void {
    if ((cell.flags & Flag.Stopped) !== 0) return;
    cell.recordWhole();
    const { kernel } = this;
    if ((cell.flags & Flag.Suspended) !== 0) kernel.suspended.remove(cell.ctx?.suspended as Suspension);
    cell.flags = (cell.flags & Flag.Scheduled) | Flag.Stopped;
    (kernel.stats[Stat.Stopped] as number)++;
    this.emptyMailbox(cell);
    kernel.admission.release(cell);
    const { parent } = cell;
    if (parent instanceof Cell) parent.more?.children?.remove(cell);
    else if (parent !== undefined) {
      kernel.guests.remove(cell);
      parent.childGone(cell, reason);
    }
    kernel.refs.forget(cell);
    kernel.names.forget(cell);
    if (!kernel.observers.isEmpty) kernel.observers.tell({ type: 'stopped', actor: cell.ref, reason });
    kernel.monitors.incarnationEnded(cell);
    kernel.links.incarnationEnded(cell, reason);
    kernel.monitors.stopped(cell, reason);
    const ends = cell.more?.ends;
    const children = cell.more?.children;
    if (children !== undefined) recordAll(children);
    cell.ctx = undefined;
    cell.more = undefined;
    cell.argument = undefined;
    if (parent === undefined) kernel.root.ended(reason);
    if (ends !== undefined) for (const run of ends) run();
    // Only one that was ended by force has any left.
    if (children?.first !== undefined) discardAll(children.toArray(), this.steps, () => {});
  }

  private endStreams(cell: Cell, reason: StopReason, done: () => void): void {
    const streams = [...(cell.more?.streams ?? [])];
    if (streams.length === 0) return done();
    const ended = Promise.all(streams.map((stream) => stream.actorEnded()));
    if (cell.ctx?.killed) done();
    else this.inTime(cell, reason, ended, done);
  }

  /** Signals are for the incarnation that they found: the next is not started twice, nor told of links that it never made. */
  private dropSignals(cell: Cell): void {
    const urgent = cell.more?.urgent;
    if (urgent === undefined) return;
    const dropped = new Taken();
    while (urgent.size > 0) {
      urgent.shift(dropped);
      cell.passOver(dropped.kind);
    }
    cell.flags &= ~Flag.Urgent;
  }

  private emptyMailbox(cell: Cell): void {
    if (cell.depth === 0 && cell.more === undefined) return;
    const taken = new Taken();
    const stash = cell.more?.stash;
    if (stash !== undefined) cell.putBack(stash);
    while (cell.take(taken)) {
      cell.passOver(taken.kind);
      if ((taken.kind & KIND_MASK) < cell.type.signals)
        this.kernel.admission.refuse(cell, taken.kind, taken.payload, taken.origin, 'stopped');
    }
  }
}

/** Who goes through the tree for a snapshot does not find them any more, nor those below them. */
function recordAll(children: Chain<Child>): void {
  // Trees may be deeper than the stack.
  const chains = [children];
  for (let chain = chains.pop(); chain !== undefined; chain = chains.pop()) {
    for (let child = chain.first; child !== undefined; child = child.next) {
      if (!(child instanceof Cell)) continue;
      child.record();
      if (child.more?.children !== undefined) chains.push(child.more.children);
    }
  }
}

/** An actor that was not given the time to stop, or did not take it, was killed. */
export const endOf = (cell: Cell, reason: StopReason): StopReason => (cell.ctx?.killed ? KILLED : reason);

/** Idle, and with no children, timers, links, monitors, streams or hooks to its end. */
export function isPlain(cell: Cell): boolean {
  const isIdle = !cell.isBusy && (cell.flags & (Flag.Stopping | Flag.Failed | Flag.Blocked)) === 0;
  return cell.more === undefined && isIdle && cell.type.spec.hooks?.stopped === undefined;
}
