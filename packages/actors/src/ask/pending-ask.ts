/**
 * An ask from this node: the asker's promise, and for an actor on this node also the question that it answers.
 */

import { isTroupeError, TroupeError } from '@troupe/protocol';
import type { Cell } from '../cell.ts';
import type { Context } from '../context.ts';
import { actorError } from '../errors.ts';
import type { Milliseconds } from '../host.ts';
import type { Kernel } from '../kernel.ts';
import type { Run } from '../lifecycle/incarnation.ts';
import { type Address, FrameType } from '../nodes/wire.ts';
import { mustBeSignal } from '../option.ts';
import type { ActorRef } from '../ref.ts';
import { fromRoot } from '../refused-path.ts';
import { Stat } from '../stats.ts';
import type { Timer } from '../timers.ts';
import { withBothSides } from './both-sides.ts';
import type { DeadlineList } from './deadlines.ts';
import type { Question } from './question.ts';
import { describeWait } from './wait-description.ts';

export class PendingAsk implements Question {
  declare readonly kernel: Kernel;
  declare readonly target: ActorRef;
  declare readonly kind: number;
  declare readonly asker: Cell | undefined;
  /** The call of the asker's that asks, if it is an async function. */
  declare private readonly run: Run | undefined;
  /** Whose ask it is, also where that incarnation ends before it fails: nobody may await it. */
  declare private readonly by: Context | undefined;
  /** The ask that the asker is answering. */
  declare readonly parent: Question | undefined;
  declare readonly resolve: (value: unknown) => void;
  declare readonly reject: (error: unknown) => void;
  declare deadline: Milliseconds;
  declare settled: boolean;
  declare serving: Context | undefined;
  /** 0 where the target is on this node. */
  declare correlation: number;
  /** The asks of one timeout, and its neighbours there unless it is alone; see `Deadlines`. */
  declare list: DeadlineList | undefined;
  declare previous: PendingAsk | undefined;
  declare next: PendingAsk | undefined;
  /** For a deadline that is not of that list. */
  declare timer: Timer | undefined;
  declare private unlisten: (() => void) | undefined;

  constructor(
    kernel: Kernel,
    target: ActorRef,
    kind: number,
    asker: Cell | undefined,
    parent: Question | undefined,
    resolve: (value: unknown) => void,
    reject: (error: unknown) => void,
  ) {
    const by = asker === undefined ? undefined : kernel.lifecycle.contextOf(asker);
    const run = by?.run;
    // With nothing between them, the optimizing compiler writes each field once.
    this.kernel = kernel;
    this.target = target;
    this.kind = kind;
    this.asker = asker;
    this.by = by;
    this.run = run;
    this.parent = parent;
    this.resolve = resolve;
    this.reject = reject;
    this.deadline = 0;
    this.settled = false;
    this.serving = undefined;
    this.correlation = 0;
    this.list = undefined;
    this.previous = undefined;
    this.next = undefined;
    this.timer = undefined;
    this.unlisten = undefined;
  }

  get local(): PendingAsk {
    return this;
  }

  get chain(): readonly Address[] {
    return [];
  }

  /** The handler under way did not ask this. Of what calls that are no async functions have asked it is not known. */
  get isLeft(): boolean {
    return this.by?.suspended?.isCarried === true && this.run !== this.by.run;
  }

  get kindName(): string {
    return this.target.interface.kinds[this.kind] ?? 'signal';
  }

  reply(value: unknown): void {
    if (this.settled) return;
    // The copy may be refused: then the ask is still open, and fails with the handler.
    const answer = typeof value === 'number' || value === undefined ? value : this.kernel.copy(value, 'reply');
    this.settle();
    this.resolve(answer);
  }

  /** The reply came from another node: it is this node's own already. */
  arrived(value: unknown): void {
    if (this.settled) return;
    this.settle();
    this.resolve(value);
  }

  fail(error: unknown): void {
    if (this.settled) return;
    // Where it waits in the mailbox still, it will not be handled.
    this.target.cell?.record();
    this.settle();
    const shown = withBothSides(error, this);
    if (this.by === undefined) this.reject(shown);
    else this.kernel.current.reject(this.by, shown, this.reject);
  }

  /** The deadline has passed: it fails with what is known of the other side. The handler there ends without waiting for that. */
  timeOut(): void {
    if (this.settled) return;
    const { target, kindName } = this;
    // It fell due only because the ask that its asker is answering did.
    const isInherited = this.deadline !== 0 && this.parent?.deadline === this.deadline;
    // Or else: 1. this one fails; 2. the handler asks for more, to clean up; 3. the cancel comes from another node, and ends that.
    if (isInherited) this.parent?.fallDue?.();
    describeWait(this.kernel, target, ({ text, data }) => {
      if (this.settled) return;
      (this.kernel.stats[Stat.AsksTimedOut] as number)++;
      const advice = isInherited
        ? 'The ask that its asker was answering fell due, and this one with it.'
        : `Allow more by ask.${kindName}(payload, { timeout }), or look at what keeps it.`;
      const message = `Expected an answer to '${kindName}' from ${target} in time, got none: ${text}. ${advice}`;
      this.giveUp(
        actorError('TROUPE_ASK_TIMEOUT', message, { target: target.toString(), kind: kindName, isInherited, ...data }),
      );
    });
    // Behind the question, which is about a handler that still runs.
    this.cancelThere();
  }

  cancel(reason: unknown): void {
    if (this.settled) return;
    this.abandon(
      actorError(
        'TROUPE_ASK_CANCELLED',
        `The ask '${this.kindName}' of ${this.target} was cancelled by its signal.`,
        { target: this.target.toString(), kind: this.kindName },
        reason,
      ),
    );
  }

  /** The ask that its asker is answering was cancelled. One that falls due together with it says more by timing out. */
  cancelNested(): void {
    const isDue = this.deadline !== 0 && this.deadline <= this.kernel.timers.now();
    if (this.settled || isDue) return;
    const message = `The ask '${this.kindName}' of ${this.target} was cancelled with the one that ${this.asker} was answering.`;
    this.abandon(
      actorError('TROUPE_ASK_CANCELLED', message, {
        target: this.target.toString(),
        kind: this.kindName,
        isInherited: true,
      }),
    );
  }

  /** Its asker is told to stop. */
  cancelStopping(reason: Error): void {
    if (this.settled) return;
    const message = `The ask '${this.kindName}' of ${this.target} was cancelled: ${this.asker}, which asked, is stopping.`;
    this.abandon(
      actorError('TROUPE_ASK_CANCELLED', message, { target: this.target.toString(), kind: this.kindName }, reason),
    );
  }

  /** @throws TROUPE_OPTION_INVALID */
  listen(signal: AbortSignal): void {
    mustBeSignal(signal);
    const onAbort = (): void => this.cancel(signal.reason);
    if (signal.aborted) return onAbort();
    signal.addEventListener('abort', onAbort, { once: true });
    this.unlisten = () => signal.removeEventListener('abort', onAbort);
  }

  /** Ends the ask on both sides. */
  abandon(error: TroupeError): void {
    this.giveUp(error);
    this.cancelThere();
  }

  /** Ends it on this node: for the asker, and for a handler here. */
  private giveUp(error: TroupeError): void {
    const { serving } = this;
    this.fail(error);
    if (serving === undefined) return;
    // An error of its own, as on another node: by the error it is known who has left a failure unawaited.
    const { code, message, data, cause } = error;
    serving.abort(new TroupeError(code, message, cause === undefined ? { data } : { data, cause }));
  }

  /** Tells another node that nobody waits for its answer. */
  private cancelThere(): void {
    const { correlation } = this;
    if (correlation !== 0 && this.kernel.isUp(this.target.nodeIndex))
      this.kernel.departures.control(this.target.nodeIndex, { op: 'ask-cancel', correlation });
  }

  private settle(): void {
    this.asker?.record();
    this.settled = true;
    this.kernel.deadlines.remove(this);
    if (this.correlation !== 0) this.kernel.departures.pending.delete(this.correlation);
    this.unlisten?.();
  }
}

/** An ask from another node. */
export class RemoteQuestion implements Question {
  declare private readonly kernel: Kernel;
  declare readonly node: number;
  /** Who is asked. */
  declare private readonly target: number;
  declare readonly correlation: number;
  declare readonly deadline: Milliseconds;
  declare readonly chain: readonly Address[];
  serving: Context | undefined = undefined;
  private isOver = false;

  constructor(
    kernel: Kernel,
    node: number,
    target: number,
    correlation: number,
    deadline: Milliseconds,
    chain: readonly Address[],
  ) {
    this.kernel = kernel;
    this.node = node;
    this.target = target;
    this.correlation = correlation;
    this.deadline = deadline;
    this.chain = chain;
  }

  /** Also once it is late: its asker has timed out, and the cancel is on its way. */
  get settled(): boolean {
    return this.isOver || (this.deadline !== 0 && this.deadline < this.kernel.dispatcher.batchTime);
  }

  get local(): undefined {
    return undefined;
  }

  reply(value: unknown): void {
    if (this.isOver) return;
    try {
      this.kernel.host.transport.send(this.node, FrameType.Reply, 0, 0, 0, this.correlation, 0, value, undefined);
    } catch (refused) {
      if (isTroupeError(refused, 'TROUPE_NODE_BUSY')) this.kernel.departures.drop(this.node, 'reply', refused, false);
      else throw fromRoot(refused, 'value', 'reply');
    }
    this.done();
  }

  fail(error: unknown): void {
    if (this.isOver) return;
    this.done();
    this.kernel.departures.failure(this.node, this.correlation, error);
  }

  cancel(reason: unknown): void {
    if (this.isOver) return;
    this.kernel.exported(this.target)?.record();
    this.done();
    this.serving?.abort(reason);
  }

  /** Nothing is answered after this: its asker times out by itself. */
  fallDue(): void {
    if (!this.isOver) this.cancel(actorError('TROUPE_ASK_CANCELLED', 'The time of the asker is over.'));
  }

  private done(): void {
    this.isOver = true;
    this.kernel.arrivals.answered(this);
  }
}
