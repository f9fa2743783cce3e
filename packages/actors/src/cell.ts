/**
 * One actor on its node: state, mailbox, place in the tree. Kept small, since a million of them should fit:
 * the first waiting message has a slot of its own, and what few actors use stands in `CellMore`.
 */

import type { ActorType, HandlerFunction } from './actor-type.ts';
import type { Question } from './ask/question.ts';
import { CellMore } from './cell-more.ts';
import type { Context } from './context.ts';
import type { Milliseconds } from './host.ts';
import type { Kernel } from './kernel.ts';
import type { StopReason } from './lifecycle/reason.ts';
import type { Held } from './mailbox/held.ts';
import type { MailboxPolicy } from './mailbox/mailbox-policy.ts';
import { MessageQueue, Taken } from './mailbox/message-queue.ts';
import { ActorRef } from './ref.ts';
import { Stat } from './stats.ts';
import type { Child, Failure, Parent } from './supervision/family.ts';
import type { ChildPolicy } from './supervision/policy.ts';

/** Who sent a message: an actor here, one elsewhere (packed address), the ask that it is, what holds it, or nobody that is an actor. */
export type Origin = Cell | Question | Held | number | undefined;

/** In a message's kind: it is an ask, and its origin a Question. */
export const ASK = 0x1_0000;
/** In a message's kind: its host keeps its memory, and its origin is a Held. Never an ask. */
export const HELD = 0x2_0000;
export const KIND_MASK = 0xffff;
const EMPTY = -1;

export const Flag = {
  Scheduled: 1,
  /** An async handler has not settled. */
  Suspended: 2,
  /** Paused by backpressure. */
  Blocked: 4,
  /** Signals wait, ahead of the mailbox. */
  Urgent: 8,
  /** Its incarnation is ending. */
  Stopping: 16,
  /** Its incarnation is ending or has ended; its supervisor has not restarted it yet. */
  Failed: 32,
  /** Stopped for good. */
  Stopped: 64,
  /** The running handler asked to put its message aside. */
  Stash: 128,
  /** The running handler said that the actor stops itself. */
  Leaving: 256,
  /** The running handler's message is answered later. */
  Deferred: 512,
  /** Its state is being copied for a snapshot, which takes more than a moment: it runs nothing until that is done. */
  Copying: 1024,
} as const;

/**
 * A flag for each global snapshot that is being taken. Where it differs from the node's own (`Kernel.marks`), that snapshot has not
 * recorded the actor yet: it is recorded before its next segment runs, and what comes to it until then is noted as later. So all are
 * marked at one instant, however many there are, as a collector's colours change their meaning; and what has no snapshot to wait for
 * pays next to nothing, since these bits stand among those that are looked at anyway, above all others.
 */
export const MARKS_SHIFT = 32 - Math.clz32(Math.max(...Object.values(Flag)));
export const MARKS_MAX = 8;
export const MARKS = ((1 << MARKS_MAX) - 1) << MARKS_SHIFT;
/** For each of these another, above them: something has come to the actor since the instant of that snapshot. */
export const LATER = MARKS << MARKS_MAX;

const UNRUNNABLE = Flag.Suspended | Flag.Blocked | Flag.Stopping | Flag.Failed | Flag.Stopped | Flag.Copying;
/** Flags of one that runs, and has asked for nothing. */
export const UNEVENTFUL = Flag.Scheduled | Flag.Urgent | MARKS;

export class Cell implements Child {
  declare readonly kernel: Kernel;
  declare readonly type: ActorType;
  declare handlers: readonly HandlerFunction[];
  state: unknown = undefined;
  ctx: Context | undefined = undefined;
  flags = 0;
  /** Messages waiting. */
  depth = 0;
  private kind0 = EMPTY;
  private payload0: unknown = undefined;
  private origin0: Origin = undefined;
  private queue: MessageQueue | undefined = undefined;
  declare readonly mailbox: MailboxPolicy;
  declare readonly ref: ActorRef;
  declare parent: Parent | undefined;
  previous: Child | undefined = undefined;
  next: Child | undefined = undefined;
  declare readonly policy: ChildPolicy;
  /** The argument of `init`, kept for restarts, and no longer: a ref to a stopped actor may be. */
  declare argument: unknown;
  /** Unique on its node, in all its lives; its id, once others know it. */
  declare readonly serial: number;
  more: CellMore | undefined = undefined;

  constructor(
    kernel: Kernel,
    type: ActorType,
    argument: unknown,
    name: string | undefined,
    mailbox: MailboxPolicy,
    policy: ChildPolicy,
    serial: number,
  ) {
    this.kernel = kernel;
    this.type = type;
    this.flags = kernel.marks;
    this.handlers = type.handlers;
    this.mailbox = mailbox;
    this.parent = undefined;
    this.policy = policy;
    this.argument = argument;
    this.serial = serial;
    this.ref = new ActorRef(kernel, type.interface, this, kernel.index, 0, name);
  }

  get extra(): CellMore {
    return (this.more ??= new CellMore());
  }

  get attempts(): number {
    return this.more?.attempts ?? 0;
  }
  set attempts(attempts: number) {
    this.extra.attempts = attempts;
  }

  get startedAt(): Milliseconds {
    return this.more?.startedAt ?? 0;
  }
  set startedAt(at: Milliseconds) {
    this.extra.startedAt = at;
  }

  get isDiscarded(): boolean {
    return this.more?.isDiscarded === true;
  }

  /** Messages that take room. Steps of streams do not: one follows the other for as long as they are read. */
  get load(): number {
    return this.depth - (this.more?.steps ?? 0);
  }

  get isFull(): boolean {
    return this.load >= this.mailbox.capacity;
  }

  /** Of the snapshots that have yet to record it. */
  get marks(): number {
    return (this.flags ^ this.kernel.marks) & MARKS;
  }

  /** Where a snapshot has yet to record it, it does in the actor's own turn. */
  get isRunnable(): boolean {
    return (this.flags & UNRUNNABLE) === 0;
  }

  /** Its incarnation has ended, and its state with it; its supervisor has not restarted it yet. */
  get isBetweenLives(): boolean {
    return (this.flags & Flag.Failed) !== 0 && this.state === undefined;
  }

  /** A handler of its runs, or awaits. */
  get isBusy(): boolean {
    return (this.flags & Flag.Suspended) !== 0 || this.kernel.onStack === this;
  }

  /** Puts a message in the mailbox; what finds it full or closed goes another way. */
  deliver(kind: number, payload: unknown, origin: Origin): void {
    const { kernel } = this;
    if ((this.flags & (Flag.Stopped | MARKS)) !== kernel.marks || this.depth >= this.mailbox.capacity) {
      kernel.admission.admit(this, kind, payload, origin);
      return;
    }
    this.add(kind, payload, origin);
  }

  /** Puts a message in the mailbox whatever its depth. */
  enqueue(kind: number, payload: unknown, origin: Origin): void {
    this.record();
    this.add(kind, payload, origin);
  }

  /** Puts a message in a mailbox that has room, also where a snapshot has yet to record the actor. */
  add(kind: number, payload: unknown, origin: Origin): void {
    const kernel = this.kernel;
    (kernel.stats[Stat.Enqueued] as number)++;
    if (this.depth++ === 0) {
      this.kind0 = kind;
      this.payload0 = payload;
      this.origin0 = origin;
    } else {
      (this.queue ??= new MessageQueue()).push(kind, payload, origin);
    }
    if ((this.flags & (UNRUNNABLE | Flag.Scheduled)) === 0) {
      this.flags |= Flag.Scheduled;
      kernel.dispatcher.schedule(this);
    }
  }

  /** Puts a signal ahead of the mailbox; never refused. */
  signal(signal: number, payload: unknown): void {
    if ((this.flags & Flag.Stopped) !== 0) return;
    this.record();
    (this.extra.urgent ??= new MessageQueue()).push(this.type.signals + signal, payload, undefined);
    const { stats } = this.kernel;
    (stats[Stat.Enqueued] as number)++;
    (stats[Stat.Signals] as number)++;
    this.flags |= Flag.Urgent;
    this.wake();
  }

  /** Puts a signal into the mailbox, behind what waits there; never refused. */
  signalBehind(signal: number, payload: unknown): void {
    (this.kernel.stats[Stat.Signals] as number)++;
    this.enqueue(this.type.signals + signal, payload, undefined);
  }

  /** A message that has begun counts as ended. */
  ended(kind: number): void {
    const { stats } = this.kernel;
    (stats[Stat.Ended] as number)++;
    if ((kind & KIND_MASK) >= this.type.signals) (stats[Stat.Signals] as number)--;
  }

  /** Counts a message that leaves the mailbox without a handler. */
  passOver(kind: number): void {
    (this.kernel.stats[Stat.Begun] as number)++;
    this.ended(kind);
  }

  /** Takes the next message into `taken`; false when there is none. */
  take(taken: Taken): boolean {
    if ((this.flags & Flag.Urgent) !== 0 && this.takeUrgent(taken)) return true;
    if (this.kind0 !== EMPTY) {
      taken.kind = this.kind0;
      taken.payload = this.payload0;
      taken.origin = this.origin0;
      this.kind0 = EMPTY;
      this.payload0 = undefined;
      this.origin0 = undefined;
      this.depth--;
      return true;
    }
    const queue = this.queue;
    if (queue === undefined || queue.size === 0) return false;
    queue.shift(taken);
    this.depth--;
    return true;
  }

  private takeUrgent(taken: Taken): boolean {
    const urgent = this.more?.urgent;
    if (urgent === undefined || urgent.size === 0) {
      this.flags &= ~Flag.Urgent;
      return false;
    }
    urgent.shift(taken);
    return true;
  }

  /** Something of it is about to change: the snapshots that are being taken have it as it is now. */
  record(): void {
    if (this.marks !== 0) this.kernel.snapshots.record(this);
  }

  /** The same where it ends, or begins again: of its state, too, nothing is left to copy. */
  recordWhole(): void {
    this.record();
    if ((this.flags & Flag.Copying) !== 0) this.kernel.snapshots.hurry(this);
  }

  /** Runs again if it may and has something to do. */
  wake(): void {
    if (
      this.isRunnable &&
      (this.flags & Flag.Scheduled) === 0 &&
      (this.depth > 0 || (this.flags & Flag.Urgent) !== 0)
    ) {
      this.flags |= Flag.Scheduled;
      this.kernel.dispatcher.schedule(this);
    }
  }

  /** Moves the slot's message into the queue, so that the whole mailbox can be worked on as one queue. */
  whole(): MessageQueue {
    const queue = (this.queue ??= new MessageQueue());
    if (this.kind0 !== EMPTY) {
      queue.unshift(this.kind0, this.payload0, this.origin0);
      this.kind0 = EMPTY;
      this.payload0 = undefined;
      this.origin0 = undefined;
    }
    return queue;
  }

  /** Puts stashed messages in front of the mailbox, oldest first. */
  putBack(messages: MessageQueue): void {
    const queue = this.whole();
    const { stats } = this.kernel;
    (stats[Stat.Enqueued] as number) += messages.size;
    (stats[Stat.Stashed] as number) -= messages.size;
    this.depth += messages.size;
    const last = new Taken();
    while (messages.size > 0) {
      messages.pop(last);
      queue.unshift(last.kind, last.payload, last.origin);
    }
  }

  /** What waits ahead of the mailbox, and the first `most` messages in it, oldest first. */
  *waiting(most: number): Iterable<Taken> {
    if (this.more?.urgent !== undefined) yield* this.more.urgent.all();
    let left = most;
    if (this.kind0 !== EMPTY && left-- > 0) yield { kind: this.kind0, payload: this.payload0, origin: this.origin0 };
    if (left <= 0 || this.queue === undefined) return;
    for (const message of this.queue.all()) {
      yield message;
      if (--left === 0) return;
    }
  }

  halt(reason: StopReason, done: () => void): void {
    this.kernel.lifecycle.halt(this, reason, done);
  }

  revive(reason: StopReason, done: (failure?: Failure) => void): void {
    this.kernel.lifecycle.revive(this, reason, done);
  }

  discard(reason: StopReason, done: () => void): void {
    this.kernel.lifecycle.discard(this, reason, done);
  }

  /** @see Child.awaitsNode */
  awaitsNode(): boolean {
    return false;
  }

  get hasEnded(): boolean {
    return (this.flags & Flag.Failed) !== 0 && this.more?.ending === undefined;
  }

  toString(): string {
    return this.ref.toString();
  }
}
