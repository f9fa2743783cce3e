/**
 * Buffers messages on a restarted node while remote supervisors restart its actors under their old ids. Buffering ends
 * when each supervisor's node reports that it has finished.
 *
 * Messages from local actors are buffered in send order, and reach the mailbox before any later message. Messages from
 * other nodes are buffered up to a limit, and the rest stay in their lanes.
 */

import type { AskRequest } from '../ask/ask-request.ts';
import { ASK, type Cell, type Origin } from '../cell/cell.ts';
import { actorError } from '../errors.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { Stat } from '../kernel/stats.ts';
import type { Timer } from '../kernel/timers.ts';
import type { ActorRef } from '../send/ref.ts';

/**
 * How long to wait for supervisors, so that a module that never loads cannot block this node's inbound lanes forever.
 * After that, actors that have not restarted are "late": they are reported as `node-down` rather than as stopped.
 */
export const RECOVERY_MAX: Milliseconds = 30_000;
/** The most buffered messages. A local actor that sends more is paused until there are fewer. */
const WAITING_MAX = 4_096;
/** The most bytes (on the wire) buffered for other nodes. Further frames stay in their lanes. */
const WAITING_BYTES_MAX = 1 << 23;

interface Message {
  readonly target: ActorRef;
  /** Includes the `ASK` flag. */
  readonly kind: number;
  /** Already validated and copied. */
  readonly payload: unknown;
  readonly origin: Origin;
  /** The size on the wire, or 0 for a local message. */
  readonly bytes: number;
}

export class Recovery {
  private readonly kernel: Kernel;
  private readonly firstId: number;
  /** The nodes that have not finished restarting their children here. */
  private readonly awaited: Set<number>;
  /** The keys of deferred link and monitor requests for actors that have not restarted yet. */
  private readonly wanted = new Set<string>();
  private waiting: { readonly id: number; readonly resume: () => void }[] = [];
  /** Buffered messages, by target id. */
  private readonly messages = new Map<number, Message[]>();
  private size = 0;
  private bytes = 0;
  private pausing: (() => void)[] = [];
  private readonly timer: Timer | undefined = undefined;
  private isOver = false;

  constructor(kernel: Kernel, firstId: number, nodes: readonly number[]) {
    this.kernel = kernel;
    this.firstId = firstId;
    this.awaited = new Set(nodes);
    if (this.awaited.size > 0) this.timer = kernel.timers.after(RECOVERY_MAX, () => this.overdue());
    else this.isOver = true;
  }

  /** Whether no more actors will be restarted here. */
  get isDone(): boolean {
    return this.isOver && this.awaited.size === 0;
  }

  /** Whether an earlier incarnation of this node assigned the id, so that an actor that has it now was restarted. */
  isEarlier(id: number): boolean {
    return id < this.firstId;
  }

  /** Whether an actor with this id may be restarted soon. */
  expects(id: number): boolean {
    return !this.isOver && this.isEarlier(id);
  }

  /** Whether an actor with this id may still be restarted, although the wait for it has timed out. */
  isLate(id: number): boolean {
    return this.isOver && this.awaited.size > 0 && this.isEarlier(id);
  }

  /** Calls `resume` when the actor has restarted or is no longer expected. */
  whenKnown(id: number, resume: () => void): void {
    this.waiting.push({ id, resume });
  }

  /** Like `whenKnown`, but calls back immediately if the actor is not expected. */
  whenSettled(id: number, then: () => void): void {
    if (this.expects(id)) this.whenKnown(id, then);
    else then();
  }

  /** Like `whenKnown`, but at most once for the key `what`, and not if `takeBack` is called first. */
  later(what: string, id: number, then: () => void): void {
    if (this.wanted.has(what)) return;
    this.wanted.add(what);
    this.whenKnown(id, () => {
      if (this.wanted.delete(what)) then();
    });
  }

  takeBack(what: string): void {
    this.wanted.delete(what);
  }

  /** The promise form of `whenSettled`. */
  known(id: number): Promise<void> {
    return new Promise((resolve) => this.whenSettled(id, resolve));
  }

  /**
   * Buffers a local message for an expected actor.
   *
   * @returns false if the actor is not expected
   * @throws TROUPE_MAILBOX_FULL if the buffer is full and the sender is not an actor, and so cannot be paused
   */
  hold(target: ActorRef, kind: number, payload: unknown, origin: Origin, sender: Cell | undefined): boolean {
    const { id } = target;
    if (!this.expects(id)) return false;
    if (this.size >= WAITING_MAX) {
      if (sender === undefined) throw this.full(target, kind, payload);
      this.kernel.admission.pause(sender, (resume) => this.pausing.push(resume));
    }
    this.keep({ target, kind, payload, origin, bytes: 0 });
    return true;
  }

  /**
   * Buffers a remote message for an expected actor, so that it does not block the frames behind it.
   *
   * @returns false if the buffer is full, in which case the frame stays in its lane
   */
  holdFrom(id: number, kind: number, payload: unknown, origin: Origin, bytes: number): boolean {
    if (this.size >= WAITING_MAX || this.bytes + bytes > WAITING_BYTES_MAX) return false;
    this.keep({ target: this.kernel.deadRef(id), kind, payload, origin, bytes });
    return true;
  }

  private keep(message: Message): void {
    const { id } = message.target;
    const waiting = this.messages.get(id);
    if (waiting === undefined) this.messages.set(id, [message]);
    else waiting.push(message);
    this.bytes += message.bytes;
    this.count(1);
  }

  /** Whether no messages are buffered. */
  get isQuiet(): boolean {
    return this.size === 0;
  }

  started(id: number, cell: Cell): void {
    for (const message of this.take(id)) {
      const payload = message.bytes === 0 ? message.payload : this.withClasses(message.payload);
      this.kernel.arrivals.deliverHeldBack(cell, { ...message, payload });
    }
    if (this.waiting.length === 0) return;
    const known = this.waiting.filter((waiter) => waiter.id === id);
    this.waiting = this.waiting.filter((waiter) => waiter.id !== id);
    for (const { resume } of known) resume();
  }

  /** A remote message was decoded before the actor's module had registered its classes. A copy restores the instances. */
  withClasses(payload: unknown): unknown {
    try {
      return this.kernel.copy(payload, 'payload');
    } catch {
      // A `decode` function threw. The handler gets a placeholder, which throws when it is used.
      return payload;
    }
  }

  /** Called when a node has restarted all its children here, or has exited. */
  done(node: number): void {
    if (!this.awaited.delete(node) || this.awaited.size > 0) return;
    this.kernel.timers.cancel(this.timer);
    this.stopBuffering();
  }

  onNodeDown(node: number): void {
    this.done(node);
  }

  private overdue(): void {
    const nodes = [...this.awaited].map((node) => this.kernel.nodeName(node));
    this.kernel.host.log.error(
      { nodes, waited: RECOVERY_MAX },
      'supervisors on these nodes did not restart their children here in time; no longer buffering messages for them',
    );
    this.stopBuffering();
  }

  private take(id: number): readonly Message[] {
    const messages = this.messages.get(id);
    if (messages === undefined) return [];
    this.messages.delete(id);
    for (const { bytes } of messages) this.bytes -= bytes;
    this.count(-messages.length);
    if (this.size < WAITING_MAX) for (const resume of this.pausing.splice(0)) resume();
    return messages;
  }

  private stopBuffering(): void {
    this.isOver = true;
    const left = this.waiting.length + this.size;
    if (left > 0)
      this.kernel.host.log.debug({ messages: left }, 'dropping messages for actors that were not restarted');
    for (const id of [...this.messages.keys()]) for (const message of this.take(id)) this.giveUp(message);
    for (const { resume } of this.waiting.splice(0)) resume();
  }

  private count(messages: number): void {
    this.size += messages;
    (this.kernel.stats[Stat.Waiting] as number) += messages;
  }

  private giveUp({ target, kind, payload, origin }: Message): void {
    if ((kind & ASK) !== 0) (origin as AskRequest).fail(this.kernel.dead(target));
    else this.kernel.deadLetters.add(target, kind, payload, this.kernel.absence(target.id), origin);
  }

  private full(target: ActorRef, kind: number, payload: unknown): Error {
    const name = target.interface.kinds[kind & ~ASK] ?? 'signal';
    return actorError(
      'TROUPE_MAILBOX_FULL',
      `Cannot send '${name}' to ${target}: it has not been restarted yet, and ${this.size} messages are already waiting on ${this.kernel.name}. Await ref.room() before sending again.`,
      { target: target.toString(), kind: name, payload },
    );
  }
}
