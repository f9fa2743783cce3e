/**
 * The calls and jobs of one entity that have not started. A read starts as soon as the entity is active. Other work also
 * waits for the running handler, for the save of a counted attempt, and while the store or the outbox is congested.
 */

import { assert } from '@troupe/protocol';
import { digestOf } from '../data/payload-digest.ts';
import { Inbox } from '../delivery/inbox.ts';
import type { Refund } from '../delivery/parties.ts';
import { Fifo, job, type Step, type Work } from '../delivery/work.ts';
import { type Command, Outcome } from '../routing/protocol.ts';
import type { Activation } from './activation.ts';
import type { CallContext } from './call-context.ts';
import { earlierAnswer } from './deduplication.ts';
import { WakeUps } from './wake-ups.ts';
import { runOnCopy } from './working-state.ts';

export class CallQueue {
  private readonly activation: Activation;
  private incoming: Work[] = [];
  /** The number of calls in `incoming` that are known to wait for the `activated` hook. */
  private blockedByHook = 0;
  /** The work that waits for the working state. */
  private queue: Fifo<Work> | undefined = undefined;
  /** The calls that join the queue when the inbox's postponed messages have done so. */
  private following: Work[] | undefined = undefined;
  private awaitsSlice = false;
  private wakeUps: WakeUps | undefined = undefined;
  /** A counted attempt, until its handler has finished. */
  private attempt: { readonly refund: Refund; readonly work: Work; phase: 'saving' | 'queued' | 'running' } | undefined;

  constructor(activation: Activation) {
    this.activation = activation;
  }

  /** The calls that `run` has not seen yet. */
  get arrived(): readonly Work[] {
    return this.incoming;
  }

  get hasQueued(): boolean {
    return this.queue !== undefined || this.following !== undefined;
  }

  add(work: Work): void {
    this.incoming.push(work);
  }

  /** Removes calls from `arrived`, and returns them. */
  take(matches: (work: Work) => boolean): Work[] {
    const taken = this.incoming.filter(matches);
    this.incoming = this.incoming.filter((work) => !matches(work));
    return taken;
  }

  enqueue(work: Work): void {
    if (!this.activation.isClosed) (this.queue ??= new Fifo()).push(work);
  }

  /** Starts the calls that can run now. */
  run(): void {
    if (this.awaitsSlice) return;
    this.drain();
    this.activation.live?.startStreams();
    const { incoming } = this;
    this.incoming = [];
    for (let index = 0; index < incoming.length; index++) {
      if (this.activation.contents.outbox?.isMoving || this.yieldsThread()) {
        this.incoming = incoming.slice(index).concat(this.incoming);
        return;
      }
      this.accept(incoming[index] as Work);
      this.drain();
    }
  }

  /** Runs the queued work until a handler awaits. */
  drain(): void {
    if (this.following !== undefined && !this.activation.contents.inbox?.isPostponed) {
      for (const work of this.following) this.enqueue(work);
      this.following = undefined;
    }
    while (this.queue !== undefined && this.canWrite && !this.yieldsThread()) {
      const work = this.queue.shift();
      if (work === undefined) this.queue = undefined;
      else this.execute(work);
    }
  }

  /** Saves the entity, and then calls `run` before all other queued work. */
  saveAttempt(run: () => void, refund: Refund, work: Work): void {
    assert(this.attempt === undefined, 'one counted attempt of an entity at a time');
    const attempt: CallQueue['attempt'] = (this.attempt = { refund, work, phase: 'saving' });
    const start = (): void => {
      attempt.phase = 'running';
      run();
    };
    this.activation.save(() => {
      if (this.activation.isClosed) return;
      attempt.phase = 'queued';
      (this.queue ??= new Fifo()).unshift(job(start, work.answer));
      this.activation.resume();
    });
  }

  /** Called when a handler has released the working state. */
  onHandled(): void {
    if (this.attempt?.phase === 'running') this.attempt = undefined;
  }

  /** Refunds the counted attempt, and returns the calls that have not started, in order. */
  close(): Work[] {
    const { attempt, queue, following = [], activation } = this;
    this.queue = this.attempt = this.following = undefined;
    attempt?.refund(activation.contents, false);
    if (attempt !== undefined) activation.saveLater();
    const counted = attempt?.phase === 'saving' ? [attempt.work] : [];
    return [...counted, ...(queue?.toArray() ?? []), ...following, ...this.incoming.splice(0)];
  }

  /** Lets the deadlock detection see the asks that wait for the `activated` hook, and answers its probes. */
  watchHook(): void {
    const { activation } = this;
    for (const work of this.incoming.splice(this.blockedByHook)) {
      const command = work.kind === null ? (work.payload as Command | undefined) : undefined;
      if (command?.op === 'probe') this.command(work, command);
      else this.blockedByHook = this.incoming.push(work);
      if (work.origin?.chain !== undefined) activation.surroundings.deadlocks.watch(activation, work);
    }
  }

  unwatchHook(): void {
    const { deadlocks } = this.activation.surroundings;
    for (const work of this.incoming.slice(0, this.blockedByHook)) deadlocks.unwatch(this.activation, work);
    this.blockedByHook = 0;
  }

  private get canWrite(): boolean {
    const { state, contents, outputs } = this.activation;
    return (
      state.writer === undefined && this.attempt?.phase !== 'saving' && !contents.isCongested && !outputs.isCongested
    );
  }

  /** Returns whether the node's time slice is used up. If so, the entity runs again in a later one. */
  private yieldsThread(): boolean {
    const { slice } = this.activation.surroundings.invoker;
    if (this.awaitsSlice || !slice.isUsedUp()) return this.awaitsSlice;
    this.awaitsSlice = true;
    void slice.next(this.activation.type).then(() => {
      this.awaitsSlice = false;
      this.activation.kernel.current.as(undefined, () => this.activation.run());
    });
    return true;
  }

  private accept(work: Work): void {
    const { activation } = this;
    const { kind, payload } = work;
    if (work.isCancelled()) return;
    if (kind === null) return this.command(work, payload as Command | undefined);
    const handler = activation.type.handlers.get(kind);
    if (handler?.mode === 'stream')
      activation.read(work, kind, () => activation.surroundings.streams.open(activation, kind, handler, work));
    else if (handler?.mode === 'read')
      activation.read(work, kind, (ctx) => runOnCopy(kind, handler, ctx.own(payload), ctx));
    else if (activation.contents.inbox?.isPostponed && activation.type.hooks.followsMessages?.(kind))
      (this.following ??= []).push(work);
    else if (this.queue === undefined && this.canWrite) this.execute(work);
    else {
      this.enqueue(work);
      if (work.origin?.chain !== undefined) activation.surroundings.deadlocks.watch(activation, work);
    }
  }

  private command(work: Work, command: Command | undefined): void {
    const { activation } = this;
    if (command === undefined) return (this.wakeUps ??= new WakeUps(activation)).wake(work);
    if (command.op === 'probe') return activation.surroundings.deadlocks.onProbe(activation, work, command.path);
    if (command.op === 'migrate') return activation.contents.saveVersion(work);
    const revoked = activation.live?.erasedError(work.origin);
    if (revoked !== undefined) return activation.output(work, [Outcome.Error, revoked]);
    const inbox = (activation.contents.inbox ??= new Inbox(activation));
    if (command.op === 'deliver' || command.op === 'send') inbox.receive(work, command);
    else inbox.manage(work, command);
  }

  private execute(work: Work): void {
    if (work.run !== undefined) return work.run(work);
    const { activation } = this;
    const { payload, requestId, origin } = work;
    if (origin?.chain !== undefined) activation.surroundings.deadlocks.unwatch(activation, work);
    if (work.isCancelled()) return;
    const step: Step<CallContext> = {
      kind: work.kind as string,
      digest: requestId === undefined ? undefined : digestOf(payload),
      run: (state, ctx) => activation.handlerOf(step.kind)(state, ctx.own(payload), ctx),
    };
    const answer = earlierAnswer(activation, work, step);
    if (answer === undefined) activation.write(work, step);
    else activation.output(work, answer);
  }
}
