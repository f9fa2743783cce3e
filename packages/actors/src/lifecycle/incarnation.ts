/**
 * One life of an actor, from its start to its failure or stop: which message it handles, for whom, and what ends with it.
 *
 * A later incarnation of the same actor is another one: what an earlier one left running can do nothing in its name.
 */

import { isTroupeError } from '@troupe/protocol';
import type { Question } from '../ask/question.ts';
import { type Cell, Flag, type Origin } from '../cell.ts';
import type { Link } from '../chain.ts';
import { actorError } from '../errors.ts';
import type { Kernel } from '../kernel.ts';
import type { Held } from '../mailbox/held.ts';
import { type Subscription, type SubscriptionOptions, subscription } from '../observers/subscription.ts';
import { revoked } from '../send.ts';

/** What an ended incarnation left running holds it: once it is dropped there is nothing of it any more. */
const leftBy = (kernel: Kernel): { drop(): void } => ({
  drop() {
    kernel.asyncHandlers--;
  },
});

/** An async handler that awaits. */
export class Suspension implements Link<Suspension> {
  readonly cell: Cell;
  readonly kind: number;
  readonly payload: unknown;
  /** Whether its segments run in the actor's own scope. */
  readonly isCarried: boolean;
  previous: Suspension | undefined = undefined;
  next: Suspension | undefined = undefined;

  constructor(cell: Cell, kind: number, payload: unknown, isCarried: boolean) {
    this.cell = cell;
    this.kind = kind;
    this.payload = payload;
    this.isCarried = isCarried;
  }
}

/** A handler awaits, or the actor's end. */
const AT_WORK = Flag.Suspended | Flag.Stopping;

/** A stream, to what its steps have left running. */
export interface Stepping extends Question {
  /** Of its signal, while no step is under way. */
  controllerBetweenSteps(): AbortController;
}

/** One call of an actor's code that may await: what it does after an await is known by it, and told from what earlier ones have left. */
export class Run {
  readonly of: Incarnation;
  /** Where it is a step of one. */
  stream: Stepping | undefined = undefined;

  constructor(of: Incarnation) {
    this.of = of;
  }

  /** It is what the actor is at. */
  get isAwaited(): boolean {
    return this.of.run === this && (this.of.cell.flags & AT_WORK) !== 0;
  }
}

export class Incarnation {
  /** @internal */ readonly cell: Cell;
  /** @internal The last call of its code that may await. */
  run: Run | undefined = undefined;
  /** @internal */ question: Question | undefined = undefined;
  /** @internal This incarnation has ended, or did not stop in time: nothing that it does counts any more. */
  revoked = false;
  /** @internal It was revoked because it did not stop in time. */
  killed = false;
  /** @internal It has sent something after that. */
  hasSentLate = false;
  /** @internal What keeps the memory of the message being handled. */
  held: Held | undefined = undefined;
  /** @internal */
  suspended: Suspension | undefined = undefined;
  /** @internal Its `stopped` hook has begun. */
  isCleaningUp = false;
  /** @internal How often its handlers sleep, those that have ended included. */
  sleeps = 0;
  /** What they have begun that has not ended, and in which call; undefined: in none that is known by it. What a handler asks is known elsewhere. */
  private begun: Map<object, Run | undefined> | undefined = undefined;
  /** @internal */ origin: Origin = undefined;
  /** Of the signal of the message being handled, where it was used. */
  private controller: AbortController | undefined = undefined;
  /** The same where there is nothing to answer: what it is given to, as by `started`, may last as long as the incarnation. */
  private lasting: AbortController | undefined = undefined;
  private hasCarried = false;
  /** What ends with the incarnation. */
  private ends: Set<() => void> | undefined = undefined;
  /** What its handlers wait for besides asks: ends when it is told to stop. */
  private waits: Map<(reason: Error) => void, Run | undefined> | undefined = undefined;

  /** @internal */
  constructor(cell: Cell) {
    this.cell = cell;
  }

  /** @internal The incarnation has ended. */
  over(): void {
    this.revoked = true;
    if (this.hasCarried) {
      // What it still sends is dropped, whether or not another actor awaits just then.
      const { kernel } = this.cell;
      kernel.asyncHandlers++;
      kernel.host.dropped?.register(this, leftBy(kernel));
    }
    const { ends } = this;
    this.ends = undefined;
    if (ends !== undefined) for (const end of ends) end();
    // An error costs more than the rest of the end.
    if (this.waits !== undefined && this.waits.size > 0) this.endWaits(revoked());
  }

  /** @internal Calls back when the incarnation has ended. @returns a function that takes it back */
  whenOver(end: () => void): () => void {
    if (this.revoked) {
      end();
      return () => {};
    }
    const { ends = new Set() } = this;
    this.ends = ends;
    ends.add(end);
    return () => ends.delete(end);
  }

  /** @internal Calls back when the incarnation is told to stop while a handler runs, or has ended. @returns a function that takes it back */
  whenStopping(end: (reason: Error) => void): () => void {
    if (this.revoked) {
      end(revoked());
      return () => {};
    }
    const { waits = new Map() } = this;
    this.waits = waits;
    waits.set(end, this.cell.kernel.current.run());
    return () => {
      this.cell.record();
      waits.delete(end);
    };
  }

  /** @internal The same, and also when nobody waits any more for what the message being handled is to answer. */
  whenUnwanted(end: (reason: Error) => void): () => void {
    // What is begun after a stop, to clean up, has the time to shut down.
    if (this.answering === undefined || (this.cell.flags & Flag.Stopping) !== 0) return this.whenStopping(end);
    const { signal } = this;
    if (signal.aborted) {
      end(signal.reason);
      return () => {};
    }
    const takeBack = this.whenStopping(end);
    const onAbort = (): void => end(signal.reason);
    signal.addEventListener('abort', onAbort, { once: true });
    return () => {
      takeBack();
      signal.removeEventListener('abort', onAbort);
    };
  }

  /**
   * Calls back when a sleep is to end early. A handler that is told to stop does not sleep on: one that tries again and again, with
   * a pause between, would take all the time that there is. Its `stopped` hook is there to clean up, and may.
   */
  protected whenNoLongerAsleep(end: (reason: unknown) => void): () => void {
    if (this.isCleaningUp) return this.whenStopping(end);
    const { signal } = this;
    const onAbort = (): void => end(signal.reason);
    if (signal.aborted) onAbort();
    else signal.addEventListener('abort', onAbort, { once: true });
    return () => signal.removeEventListener('abort', onAbort);
  }

  /** What the handler under way is to answer: one that awaited nothing leaves its question behind, answered. */
  private get answering(): Question | undefined {
    return this.cell.isBusy ? this.question : undefined;
  }

  /** @internal Something is open that its handlers have begun, besides asks. */
  get isWaiting(): boolean {
    return (this.begun?.size ?? 0) + (this.waits?.size ?? 0) > 0;
  }

  /** @internal The same, begun by others than the handler that awaits. Of what calls that are no async functions have begun it knows too little. */
  get hasLeftOpen(): boolean {
    const isLeft = (by: Run | undefined): boolean => by !== this.run;
    if (this.begun?.values().some(isLeft) || this.waits?.values().some(isLeft)) return true;
    return this.cell.kernel.probes.openAsks(this.cell).some((ask) => ask.isLeft);
  }

  /** Until `ended` is told of it, it waits. */
  protected began(what: object): void {
    this.begun ??= new Map();
    this.begun.set(what, this.cell.kernel.current.run());
  }

  protected ended(what: object): void {
    this.cell.record();
    this.begun?.delete(what);
  }

  /** @internal What it has begun: until that has ended it waits, whether or not a handler does. */
  async waitFor<T>(begun: Promise<T>): Promise<T> {
    this.began(begun);
    try {
      return await begun;
    } catch (error) {
      this.cell.kernel.current.blame(this, error);
      throw error;
    } finally {
      this.ended(begun);
    }
  }

  protected refuse(error: unknown): Promise<never> {
    return this.cell.kernel.current.refuse(error, this);
  }

  /** @internal The same for what may never come: rejects where nobody wants it any more. */
  waitWhileWanted<T>(begun: Promise<T>): Promise<T> {
    const wait = new Promise<T>((resolve, reject) => {
      const takeBack = this.whenUnwanted(reject);
      begun.finally(takeBack).then(resolve, reject);
    });
    return this.waitFor(wait);
  }

  /** @internal Resolves with the work, or once the incarnation is told to stop: the work may wait for its end. */
  unlessStopping(work: Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      const takeBack = this.whenStopping(() => resolve());
      work.finally(takeBack).then(resolve, reject);
    });
  }

  private endWaits(reason: Error): void {
    const { waits } = this;
    this.waits = undefined;
    for (const end of waits?.keys() ?? []) end(reason);
  }

  /** @internal A message begins. */
  begin(origin: Origin, question: Question | undefined): void {
    // A question is its own origin, and each young object that this old one holds costs the collector's bookkeeping.
    if (question === undefined) {
      this.origin = origin;
      this.question = undefined;
    } else {
      this.origin = undefined;
      this.question = question;
    }
    if (this.controller !== undefined) this.controller = undefined;
  }

  /** @internal A step of a stream begins. Its signal is that of the steps before, if they used one. */
  beginStep(stream: Question, controller: AbortController | undefined): void {
    this.question = stream;
    this.controller = controller;
  }

  /** @internal As `carry`, for a step of a stream. @returns what its actor waits for: the step, and then `ended` or `failed` */
  carryStep<R>(
    stream: Stepping,
    body: () => Promise<R>,
    ended: (result: R) => void,
    failed: (error: unknown) => void,
  ): Promise<void> {
    const step = this.carry(body).then(ended, failed);
    (this.run as Run).stream = stream;
    this.cell.kernel.lastCarried = step;
    return step;
  }

  /** @internal A step has ended, or a stream was opened. @returns the signal's controller, for the next step */
  endStep(): AbortController | undefined {
    this.question = undefined;
    return this.controller;
  }

  /** @internal A message that was awaited has ended. */
  end(): void {
    this.origin = undefined;
    this.question = undefined;
  }

  /** @internal Its handlers have ended, and so does it. */
  cleanUp(): void {
    this.end();
    this.run = undefined;
    this.isCleaningUp = true;
  }

  /** @internal The message being handled is not needed again. */
  letGo(): void {
    if (this.held === undefined) return;
    this.held.end();
    this.held = undefined;
  }

  /** @internal The answer that is being worked on is no longer waited for, and so is what it waits for itself. */
  abort(reason: unknown): void {
    const { cell, question } = this;
    // Who listens to the signal is called at once.
    cell.record();
    // As that of a stop: a sleep that it ends may be in no scope that tells whose.
    cell.kernel.current.blame(this, reason);
    this.abortSignal(this.controller, reason);
    if (question !== undefined) cell.kernel.probes.cancelBehind(cell, question);
  }

  /**
   * @internal The actor is told to stop. What the handler under way waits for ends, so that it can: what it asks for from now on
   * has the time to shut down. An error costs a stack, so none is made for nobody.
   */
  abortToStop(): void {
    const { cell, controller, lasting } = this;
    const isWaiting = (cell.flags & Flag.Suspended) !== 0;
    if (!isWaiting && controller === undefined && lasting === undefined) return;
    const reason = this.stopping();
    if (isWaiting) {
      cell.kernel.probes.cancelStopping(cell, this.question, reason);
      this.endWaits(reason);
    }
    // Last: what its listeners ask for has the time to shut down, too.
    this.abortSignal(controller, reason);
    // A reason of its own: the other may go to who has asked, and is then known as that one's.
    if (lasting?.signal.aborted === false) this.abortSignal(lasting, this.stopping());
  }

  /** What is left running fails with it, where nobody awaits that: a sleep of a synchronous handler is in no scope that tells whose. */
  private stopping(): Error {
    const reason = actorError('TROUPE_STOPPED', `${this.cell} is stopping.`);
    this.cell.kernel.current.blame(this, reason);
    return reason;
  }

  /** @internal What listens to a signal of this incarnation does so in its name, whoever makes it abort. */
  abortSignal(controller: AbortController | undefined, reason: unknown): void {
    if (controller === undefined || controller.signal.aborted) return;
    this.cell.kernel.current.as(this.cell, () => this.carry(() => controller.abort(reason)));
  }

  /** @internal Is this what a handler throws because the ask that it answers was cancelled, or has timed out? */
  endedBy(error: unknown): boolean {
    if (this.question === undefined) return false;
    const signal = this.controller?.signal;
    if (signal?.aborted && (error === signal.reason || (error as Error | undefined)?.cause === signal.reason))
      return true;
    // A nested ask that ended only because the one being answered was cancelled, or because its deadline was due.
    if (!isTroupeError(error) || error.data['isInherited'] !== true) return false;
    return error.code === 'TROUPE_ASK_TIMEOUT'
      ? this.question.deadline !== 0
      : error.code === 'TROUPE_ASK_CANCELLED' && this.question.settled;
  }

  /** @internal Runs an async handler so that what it does after an await is known to be its own. */
  carry<R>(body: () => R): R {
    const { kernel } = this.cell;
    kernel.asyncHandlers++;
    kernel.hasCarried = true;
    this.hasCarried = true;
    // What is called while a handler awaits, as who listens to its signal, is a part of that; and so are all that clean up at its end.
    const run = this.run?.isAwaited ? this.run : new Run(this);
    this.run = run;
    let result: R;
    try {
      result = kernel.host.scope.run(run, body);
    } catch (error) {
      kernel.asyncHandlers--;
      throw error;
    }
    if (typeof (result as PromiseLike<unknown> | undefined)?.then !== 'function') kernel.asyncHandlers--;
    else {
      kernel.lastCarried = result;
      const done = (): void => {
        kernel.asyncHandlers--;
      };
      (result as unknown as PromiseLike<unknown>).then(done, done);
    }
    return result;
  }

  /**
   * The time, by the system's clock (`createSystem({ clock })`), of an event of this node that happens now. Undefined in a system
   * that has none.
   */
  timestamp<Stamp = unknown>(): Stamp | undefined {
    return this.cell.kernel.causality?.timestamp() as Stamp | undefined;
  }

  /** The time at which the message being handled was sent, by its sender's clock; undefined where nobody sent it, or no clock is on. */
  messageTimestamp<Stamp = unknown>(): Stamp | undefined {
    return this.cell.kernel.causality?.timestampOf(this.cell, this.question) as Stamp | undefined;
  }

  /**
   * Aborts when the ask being answered is cancelled or times out, or the stream is read no longer, and when this actor is told to
   * stop. What its listeners send is this actor's. That of an ask is for its answer: what is to last until the actor stops has the
   * signal of a hook, or of a message that was told. So has what an async handler or hook has left running, whatever is handled
   * meanwhile; what a step of a stream has left has that stream's, as long as it is open.
   */
  get signal(): AbortSignal {
    const { running, current } = this.cell.kernel;
    const { answering } = this;
    if (running === undefined && current.leftRunning()?.cell === this.cell) {
      const stream = current.run()?.stream;
      // What an earlier step of the stream under way has left is a part of this one.
      if (stream === undefined || stream !== answering) {
        const left =
          stream?.settled === false ? stream.controllerBetweenSteps() : (this.lasting ??= new AbortController());
        return this.signalOf(left, undefined);
      }
    }
    this.controller ??= answering === undefined ? (this.lasting ??= new AbortController()) : new AbortController();
    return this.signalOf(this.controller, answering);
  }

  /** Aborted where it is asked for too late. */
  private signalOf(controller: AbortController, answering: Question | undefined): AbortSignal {
    if (answering?.settled) {
      // Or else: 1. an ask of another node is late; 2. the handler breaks off; 3. its asker takes what it gives for the answer.
      answering.fallDue?.();
      controller.abort(cancelled(this.cell));
    } else if (this.revoked || (this.cell.flags & Flag.Stopping) !== 0) controller.abort(this.stopping());
    return controller.signal;
  }

  /** Begins what ends with the incarnation, or before. */
  protected until(begin: () => () => void, options?: SubscriptionOptions): Subscription {
    let takeBack: (() => void) | undefined;
    const lasting = subscription(() => {
      const end = begin();
      return () => {
        takeBack?.();
        end();
      };
    }, options);
    if (!options?.signal?.aborted) takeBack = this.whenOver(lasting);
    return lasting;
  }

  /** @throws TROUPE_REVOKED where the incarnation is over: what a later one is must not be changed by an earlier one. */
  protected get live(): Cell {
    if (this.revoked) throw revoked();
    return this.cell;
  }
}

const cancelled = (cell: Cell): Error =>
  actorError('TROUPE_ASK_CANCELLED', `What ${cell} was answering is no longer waited for.`);
