/**
 * Supervision across nodes: the supervisor's side of a child that lives elsewhere, and the child's side of such a supervisor.
 *
 * After its node has ended, a child is started again on the restarted node under its old id, so that refs to it work again.
 */

import { isTroupeError } from '@troupe/protocol';
import type { Cell } from '../cell.ts';
import type { Milliseconds } from '../host.ts';
import type { Kernel } from '../kernel.ts';
import type { StopReason } from '../lifecycle/reason.ts';
import type { ControlMessage, MessageOf } from '../nodes/control.ts';
import type { ActorRef } from '../ref.ts';
import type { Timer } from '../timers.ts';
import type { Child, Failure } from './family.ts';
import type { ChildPolicy } from './policy.ts';

/** For so long the node of a child that is stopped may be silent. */
const SILENCE_MAX: Milliseconds = 5_000;

export class RemoteChild implements Child {
  private readonly kernel: Kernel;
  readonly parent: Cell;
  readonly ref: ActorRef;
  readonly policy: ChildPolicy;
  private readonly order: MessageOf<'spawn'>;
  attempts = 0;
  startedAt: Milliseconds = 0;
  previous: Child | undefined = undefined;
  next: Child | undefined = undefined;
  hasEnded = false;
  /** Its node ended: a restart is a new start there. Set by `RemoteChildren`, which counts them. */
  isLost = false;
  /** Now, or ever before. */
  wasLost = false;
  /** Its stop was ordered on this node, and its own has neither refused that nor said that it is gone. */
  isDiscarded = false;
  /** It was stopped for good, for this reason. */
  private discarded: StopReason | undefined = undefined;
  private isReviving = false;
  /** Its new start has been ordered on its restarted node, which has not answered yet. */
  private isOrdered = false;
  /** Whoever stops it meanwhile waits until it has started there, and has been stopped: it has its name, and what it opens. */
  private readonly whenGone: (() => void)[] = [];
  /** The next incarnation ended before the news of its start had come: 1. it starts, 2. fails, 3. its end is told, 4. its start. */
  private endedEarly: StopReason | undefined = undefined;

  constructor(parent: Cell, ref: ActorRef, order: MessageOf<'spawn'>) {
    this.kernel = parent.kernel;
    this.parent = parent;
    this.ref = ref;
    this.policy = order.policy;
    this.order = order;
  }

  /**
   * Without a time limit, unlike a stop for good: its group is started again behind it. 1. Its node hangs; 2. after a while its
   * siblings are started; 3. the node goes on, and with it the old incarnation, among younger siblings. As in OTP, what waits
   * for a node ends when the node is taken for dead: by its watchdog, or by `system.kill`.
   */
  halt(reason: StopReason, done: () => void): void {
    if (this.hasEnded) return done();
    this.hasEnded = true;
    this.request({ op: 'child-halt', id: this.ref.id, reason }, done);
  }

  discard(reason: StopReason, done: () => void): void {
    this.discarded ??= reason;
    this.kernel.remoteChildren.forget(this);
    if (this.isLost) {
      this.kernel.monitors.refIsDead(this.ref, reason);
      if (!this.isOrdered) return done();
    }
    // Its node will be told to end all that it has, at once.
    if (this.kernel.lifecycle.isTimeOver) return done();
    const { leaving } = this.kernel.remoteChildren;
    leaving.add(this.parent, this.ref);
    const once = this.whileItsNodeAnswers(() => {
      leaving.delete(this.parent, this.ref);
      done();
    });
    if (this.isLost) this.whenGone.push(once);
    else this.request({ op: 'child-discard', id: this.ref.id, reason }, once);
  }

  /**
   * Its stop takes as long as its own shutdown time and those of its children allow, which its node sees to. But a node that hangs
   * answers nothing: whoever stops its actors does not wait for that for ever.
   *
   * @returns what is to be called when it is gone: `done` is called then, or once its node is silent
   */
  private whileItsNodeAnswers(done: () => void): () => void {
    const { kernel, ref } = this;
    const { timers } = kernel;
    const { lifecycle } = kernel;
    const { limits } = lifecycle;
    const { silent } = kernel.remoteChildren;
    const node = ref.nodeIndex;
    let isOver = false;
    let isHeard = !silent.has(node);
    // Of a node that is known to be silent not every child is waited for anew.
    let until = timers.now() + (isHeard ? SILENCE_MAX : 0);
    let timer: Timer | undefined;
    const once = (): void => {
      if (isOver) return;
      isOver = true;
      timers.cancel(timer);
      limits.delete(measure);
      done();
    };
    const look = (): void => {
      if (lifecycle.isTimeOver) return once();
      if (!isHeard) {
        kernel.host.log.warn({ actor: ref.toString() }, 'an actor on another node did not stop in time');
        return once();
      }
      isHeard = false;
      void kernel.remoteChildren.answers(node, SILENCE_MAX).then((answers) => (isHeard = answers));
      until = timers.now() + SILENCE_MAX;
      measure();
    };
    const measure = (): void => {
      timers.cancel(timer);
      timer = timers.set(Math.max(timers.now(), Math.min(until, kernel.endsBy)), look);
    };
    limits.add(measure);
    measure();
    return once;
  }

  awaitsNode(then: () => void): boolean {
    const { nodes } = this.kernel;
    if (!nodes.mayComeUp(this.ref.nodeIndex)) return false;
    nodes.whenUp(this.ref.nodeIndex).then(then, then);
    return true;
  }

  revive(reason: StopReason, done: (failure?: Failure) => void): void {
    if (!this.hasEnded || this.discarded !== undefined) return done();
    const { kernel } = this;
    const node = this.ref.nodeIndex;
    let life = 0;
    this.isReviving = true;
    this.endedEarly = undefined;
    const order = async (): Promise<void> => {
      if (this.discarded !== undefined) return done();
      life = kernel.nodes.life(node);
      const message: ControlMessage = this.isLost
        ? { ...this.order, id: this.ref.id, reason }
        : { op: 'child-revive', id: this.ref.id, reason };
      this.isOrdered = this.isLost;
      await kernel.control.call(node, message);
      // The answer may be its node's last word.
      if (life !== kernel.nodes.life(node)) throw kernel.control.nodeDown(node);
      // Its restarted node has told of a start only.
      if (this.isLost) kernel.observers.tell({ type: 'restarted', actor: this.ref, reason });
      kernel.remoteChildren.found(this);
      // Stopped while it started.
      if (this.discarded === undefined) this.hasEnded = false;
      else this.request({ op: 'child-discard', id: this.ref.id, reason: this.discarded }, () => this.tellGone());
      this.isReviving = false;
      this.isOrdered = false;
      done();
      const reasonAgain = this.endedEarly;
      if (reasonAgain !== undefined && this.ended(reasonAgain))
        kernel.supervisorOf(this.parent).onEnd(this, reasonAgain);
    };
    kernel.nodes
      .whenUp(node)
      .then(() => kernel.remoteChildren.inTurn(node, order))
      .catch((error) => {
        this.isReviving = false;
        this.isOrdered = false;
        this.tellGone();
        if (this.discarded !== undefined) return done();
        // No supervisor can do anything about either: it goes on without this child.
        if (kernel.nodes.isGone(node)) return this.giveUp('its node stays down', error, () => done());
        if (this.isLost && isTroupeError(error, 'TROUPE_NAME_TAKEN'))
          return this.giveUp('another has taken its name while its node was down', error, () => done());
        // The node ended once more before it had answered: its next restart brings the next try.
        if (!kernel.isUp(node) || life !== kernel.nodes.life(node)) this.revive(reason, done);
        else done({ error });
      });
  }

  private tellGone(): void {
    for (const tell of this.whenGone.splice(0)) tell();
  }

  private giveUp(why: string, error: unknown, done: () => void): void {
    this.kernel.host.log.error({ actor: this.ref.toString(), err: error }, `an actor is given up: ${why}`);
    this.discard({ kind: 'killed', error }, done);
  }

  /** @returns whether its supervisor is to be told now */
  ended(reason: StopReason): boolean {
    if (this.isReviving) this.endedEarly = reason;
    if (this.hasEnded) return false;
    this.hasEnded = true;
    return true;
  }

  private request(message: ControlMessage, done: () => void): void {
    this.kernel.control.call(this.ref.nodeIndex, message).then(done, (error) => {
      this.kernel.host.log.warn(
        { actor: this.ref.toString(), err: error, op: message.op },
        'a child on another node did not answer',
      );
      done();
    });
  }
}

/** A supervisor on another node, as its child's node sees it. */
export class RemoteParent {
  private readonly kernel: Kernel;
  readonly node: number;
  readonly id: number;

  constructor(kernel: Kernel, node: number, id: number) {
    this.kernel = kernel;
    this.node = node;
    this.id = id;
  }

  childEnded(child: Cell, reason: StopReason): void {
    this.kernel.departures.control(this.node, { op: 'child-ended', id: child.ref.id, reason });
  }

  childGone(child: Cell, reason: StopReason): void {
    if (this.kernel.isUp(this.node))
      this.kernel.departures.control(this.node, { op: 'child-gone', id: child.ref.id, reason });
  }
}
