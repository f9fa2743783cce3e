/**
 * Carries out a supervisor's decisions: stops in reverse start order, starts in start order, one plan after the other.
 *
 * Decisions are made by the pure core beside it; children may live on other nodes.
 */

import type { Cell } from '../cell.ts';
import { Flag } from '../cell.ts';
import { actorError } from '../errors.ts';
import type { Milliseconds } from '../host.ts';
import type { Kernel } from '../kernel.ts';
import { isAbnormal, KILLED, SHUTDOWN, type StopReason } from '../lifecycle/reason.ts';
import type { Child } from './family.ts';
import type { SupervisionPolicy } from './policy.ts';
import type { Steps } from './steps.ts';
import {
  mustRestart,
  onChildEnd,
  type Restart,
  restartOf,
  type SupervisorState,
  supervisorState,
} from './supervisor-core.ts';

/** What has its turn calls back when it is done. */
type Turn = (done: () => void) => void;

export class Supervisor {
  private readonly kernel: Kernel;
  private readonly cell: Cell;
  readonly state: SupervisorState;
  /** What becomes of one child concerns others: one thing is done at a time, be it a plan or a start, as in OTP. */
  private readonly takesTurns: boolean;
  private waiting: Turn[] = [];
  /** Something is under way that concerns all children: a start must wait. */
  isBusy = false;
  /** Why children have ended whose ends wait for their turn. */
  private readonly reasons = new Map<Child, StopReason>();
  /** Children of a group that wait for their start, and until when for their backoff. Their ends are dealt with. */
  private readonly resting = new WeakMap<Child, Milliseconds>();

  constructor(cell: Cell, policy: SupervisionPolicy = cell.type.supervision) {
    this.cell = cell;
    this.kernel = cell.kernel;
    this.state = supervisorState(policy);
    this.takesTurns = policy.strategy !== 'one-for-one' || policy.autoShutdown !== 'never';
  }

  /** A child's incarnation has ended, and not by this supervisor's order. */
  onEnd(child: Child, reason: StopReason): void {
    if (!this.takesTurns) return this.decide(child, reason, () => {});
    // 1. It ends, and that waits; 2. the plan under way starts it again; 3. it ends once more: only the last end counts.
    this.reasons.set(child, reason);
    this.inTurn((done) => {
      const last = this.reasons.get(child);
      this.reasons.delete(child);
      if (last === undefined) done();
      else this.decide(child, last, done);
    });
  }

  /** A node has ended, and with it these children: one event, however many they are; the node's own supervisor counts it. */
  onNodeEnd(ended: readonly Child[], reason: StopReason): void {
    const { strategy } = this.state.policy;
    for (const child of ended) if (!mustRestart(child.policy, reason)) this.onEnd(child, reason);
    for (const child of ended) {
      if (!mustRestart(child.policy, reason)) continue;
      // The first restarts its group, and finds the others done; where it is stopped before its turn, the next does.
      if (strategy !== 'one-for-one') this.onEnd(child, reason);
      else this.startAlone(child, reason);
    }
  }

  /**
   * The turn of a start: 1. a child's spawn is under way; 2. its elder ends, and all are restarted, but for this one, which
   * nobody knows yet; 3. it starts, and works on with an elder that is younger.
   *
   * @returns what gives the turn back
   */
  turn(): Promise<() => void> {
    if (!this.takesTurns) return Promise.resolve(() => {});
    return new Promise((resolve) => this.inTurn(resolve));
  }

  /** The incarnation ends: there is nothing left to decide, and starts that wait find that out. */
  over(): void {
    for (const act of this.waiting.splice(0)) act(() => {});
  }

  private get isOver(): boolean {
    return (this.cell.flags & (Flag.Stopping | Flag.Failed | Flag.Stopped)) !== 0;
  }

  private inTurn(act: Turn): void {
    this.waiting.push(act);
    this.next();
  }

  /** In a loop: of thousands of ends that wait, each may be dealt with at once. */
  private next(): void {
    while (!this.isBusy) {
      const act = this.waiting.shift();
      if (act === undefined) return;
      this.isBusy = true;
      let isSynchronous = true;
      act(() => {
        this.isBusy = false;
        if (!isSynchronous) this.next();
      });
      isSynchronous = false;
    }
  }

  private decide(child: Child, reason: StopReason, done: () => void): void {
    // A plan that touched all siblings may have revived it already, and an order may have stopped it for good.
    if (this.isOver) child.discard(reason, () => {});
    else if (child.hasEnded && !this.resting.has(child) && this.cell.more?.children?.has(child))
      return this.plan(child, reason, done);
    done();
  }

  private plan(child: Child, reason: StopReason, done: () => void): void {
    const { clock, choose } = this.kernel.host;
    const children = this.takesTurns ? (this.cell.more?.children?.toArray() ?? []) : [child];
    const plan = onChildEnd(this.state, children, child, reason, clock.now(), choose);
    if (plan.do === 'restart') return this.restart(plan, child, reason, done);
    if (plan.do === 'escalate') this.escalate(plan.restarts, child, reason);
    else {
      child.discard(reason, () => {});
      if (plan.do === 'shutdown') this.shutDown(child, reason);
    }
    done();
  }

  private shutDown(child: Child, reason: StopReason): void {
    this.kernel.observers.tell({ type: 'auto-shutdown', actor: this.cell.ref, child: child.ref, reason });
    this.kernel.lifecycle.stopItself(this.cell, SHUTDOWN);
  }

  private restart(
    { stop, forget, start, delay }: Restart<Child>,
    child: Child,
    reason: StopReason,
    done: () => void,
  ): void {
    const halt = (each: Child, next: () => void): void => each.halt(SHUTDOWN, next);
    inOrder(stop, halt, () => {
      for (const forgotten of forget) forgotten.discard(SHUTDOWN, () => {});
      if (this.state.policy.strategy !== 'one-for-one') return this.startGroup(start, delay, child, reason, done);
      if (delay === 0) return this.start(start, child, reason, done);
      this.kernel.timers.after(delay, () => this.startAlone(child, reason));
      done();
    });
  }

  private startAlone(child: Child, reason: StopReason): void {
    if (!this.takesTurns) return this.start([child], child, reason, () => {});
    const start = (): void => this.inTurn((done) => this.start([child], child, reason, done));
    if (!child.awaitsNode(start)) start();
  }

  /**
   * Starts those who need not wait, up to the first that has to: for its backoff, or for its node. They wait outside of their
   * supervisor's turn, for that may take long: as in OTP, which serves others between two tries.
   */
  private startGroup(
    group: readonly Child[],
    delay: Milliseconds,
    child: Child,
    reason: StopReason,
    done: () => void,
  ): void {
    const from = this.kernel.timers.now() + delay;
    for (const each of group) this.resting.set(each, Math.max(this.resting.get(each) ?? 0, from));
    const ready: Child[] = [];
    for (const each of group) {
      if (this.mustRest(each, () => this.wakeGroup(child, reason))) break;
      this.resting.delete(each);
      ready.push(each);
    }
    this.start(ready, child, reason, done);
  }

  /** @returns whether it must; then `wake` is called later, to look again */
  private mustRest(child: Child, wake: () => void): boolean {
    const { timers } = this.kernel;
    const until = this.resting.get(child) as Milliseconds;
    if (until <= timers.now()) return child.awaitsNode(wake);
    timers.set(until, wake);
    return true;
  }

  /** As in OTP, who was started meanwhile is started again with its group: nobody works on with a younger elder. */
  private wakeGroup(child: Child, reason: StopReason): void {
    this.inTurn((done) => {
      const children = this.cell.more?.children?.toArray() ?? [];
      const first = children.findIndex((each) => this.resting.has(each));
      const isOver = this.isOver || first < 0;
      if (isOver || this.mustRest(children[first] as Child, () => this.wakeGroup(child, reason))) return done();
      this.restart(restartOf(children.slice(first), 0), child, reason, done);
    });
  }

  /** `failed` is the one that ended by itself, for this reason. */
  private start(children: readonly Child[], failed: Child, reason: StopReason, done: () => void): void {
    const revive = (child: Child, next: () => void): void => {
      if (this.isOver || !child.hasEnded) return next();
      child.startedAt = this.kernel.host.clock.now();
      child.revive(child === failed ? reason : SHUTDOWN, (failure) => {
        if (failure === undefined) next();
        else this.startFailed(child, failure.error, next, done);
      });
    };
    inOrder(children, revive, done);
  }

  /**
   * A start that fails is one more end of that child, in the same turn. Only the next turn of the event loop deals with it:
   * one that fails again and again, as often as the intensity allows, does not keep its node from all else.
   */
  private startFailed(child: Child, error: unknown, goOn: () => void, done: () => void): void {
    this.kernel.host.turns.later(() => {
      // The supervisor may have been restarted meanwhile: the child went with its last incarnation.
      if (this.cell.more?.supervisor !== this) return;
      // Stopped for good meanwhile: those after it are to start all the same.
      if (!this.cell.more.children?.has(child)) return goOn();
      // Nobody else is told: it may be tried again for long before the intensity is exceeded, if ever.
      if (!this.isOver) this.kernel.lifecycle.tellFailure(child.ref, error, 'restart');
      this.decide(child, { kind: 'error', error }, done);
    });
  }

  private escalate(restarts: number, child: Child, reason: StopReason): void {
    const { intensity, period } = this.state.policy;
    const error = actorError(
      'TROUPE_RESTART_INTENSITY',
      `Expected at most ${intensity} restarts in ${period} ms under ${this.cell}, got ${restarts}; the last child to end was ${child.ref} (${reason.kind}). Mend the cause, or allow more by supervision: { intensity, period }.`,
      { supervisor: this.cell.toString(), child: child.ref.toString(), restarts, intensity, period },
      reason.error,
    );
    child.discard(isAbnormal(reason) ? reason : KILLED, () => {});
    this.kernel.lifecycle.failed(this.cell, error, 'supervision');
  }
}

/** Stops all children for good, the last started first. */
export function discardAll(children: readonly Child[], steps: Steps, done: () => void): void {
  const discard = (child: Child, next: () => void): void => child.discard(SHUTDOWN, next);
  inOrder(children.toReversed(), discard, done, (goOn) => steps.run(goOn));
}

/**
 * Does something to each, one after the other: to thousands in a loop, where it is done at once. `resume` goes on after what
 * was not.
 */
function inOrder(
  children: readonly Child[],
  act: (child: Child, next: () => void) => void,
  done: () => void,
  resume: (goOn: () => void) => void = (goOn) => goOn(),
  from = 0,
): void {
  for (let at = from; at < children.length; at++) {
    let isDone = false;
    let isSynchronous = true;
    act(children[at] as Child, () => {
      isDone = true;
      if (!isSynchronous) resume(() => inOrder(children, act, done, resume, at + 1));
    });
    isSynchronous = false;
    if (!isDone) return;
  }
  done();
}
