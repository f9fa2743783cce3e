/**
 * Lets an actor that backpressure has paused answer the actors that it is waiting for.
 *
 * A subscriber that asks its publisher about each message is the usual case. Resuming the publisher would let it work
 * through its whole mailbox and add to the subscriber's backlog. So once a probe has proved the cycle, only that
 * caller's messages are handled, ahead of those of other senders, until the pause ends.
 */

import type { AskRequest } from '../ask/ask-request.ts';
import { ASK, type Cell, Flag, HELD, KIND_MASK } from '../cell/cell.ts';
import { Signal } from '../definition/actor-type.ts';
import type { MessageOf } from '../nodes/control-messages.ts';
import type { ActorRef } from '../send/ref.ts';
import type { Held } from './held.ts';
import { MessageQueue, Taken } from './message-queue.ts';

/** The most probes that are remembered. A later scan repeats one that was forgotten. */
const PROBES_MAX = 1_024;

/** Names a probe in a way that is the same in every process. */
export const probeKey = ({ initiator, path }: MessageOf<'probe'>): string => `${initiator}/${path[0]}`;

/** The state of one pause of one actor. */
export class PausedAsks {
  private readonly cell: Cell;
  /** By probe: the caller whose ask it followed to this actor. */
  private readonly probes = new Map<string, ActorRef>();
  private readonly callers = new Set<ActorRef>();
  private isServing = false;

  constructor(cell: Cell) {
    this.cell = cell;
  }

  onProbe(key: string, caller: ActorRef): void {
    if (this.probes.size >= PROBES_MAX) this.probes.clear();
    this.probes.set(key, caller);
  }

  /** Handles a probe that has proved a cycle. @returns false if the actor must be resumed to break it */
  onCycle(key: string): boolean {
    const caller = this.probes.get(key);
    if (caller === undefined) return false;
    this.callers.add(caller);
    return this.serve(caller);
  }

  /** Called when an ask has been queued. */
  onAsk(askRequest: AskRequest): void {
    const caller = this.cell.kernel.current.senderOf(undefined, askRequest);
    if (caller !== undefined && this.callers.has(caller)) this.serve(caller);
  }

  /** Moves a caller's messages to the front, and runs the actor until it has handled them. */
  private serve(caller: ActorRef): boolean {
    const { cell } = this;
    const cold = cell.ensureCold();
    if (this.isServing) return true;
    cell.record();
    const queue = cell.whole();
    let last = -1;
    for (let at = 0; at < queue.size; at++) if (this.isFrom(caller, queue, at, true)) last = at;
    for (let at = 0; at <= last; at++) if (this.mayHide(caller, queue, at)) return false;
    if (last < 0) return false;
    const [first, others, taken] = [new MessageQueue(), new MessageQueue(), new Taken()];
    for (let left = last; left >= 0; left--) {
      const into = this.isFrom(caller, queue, 0, false) ? first : others;
      queue.shift(taken);
      into.push(taken.kind, taken.payload, taken.origin);
    }
    cold.spared = first.size;
    cold.lastByKey = undefined;
    cell.signalBehind(Signal.Step, () => this.pauseAgain());
    queue.pop(taken);
    first.push(taken.kind, taken.payload, taken.origin);
    queue.prepend(others);
    queue.prepend(first);
    this.isServing = true;
    cell.flags &= ~Flag.Blocked;
    cell.wake();
    return true;
  }

  private pauseAgain(): void {
    const { cell } = this;
    this.isServing = false;
    if (cell.cold?.pausedAsks !== this) return;
    cell.cold.spared = 0;
    cell.flags |= Flag.Blocked;
    // Further asks may have arrived meanwhile.
    for (const caller of this.callers) this.serve(caller);
  }

  private isFrom(caller: ActorRef, queue: MessageQueue, at: number, isAsk: boolean): boolean {
    const [kind, origin] = [queue.kindAt(at), queue.originAt(at)];
    const { current } = this.cell.kernel;
    if ((kind & ASK) !== 0) return current.senderOf(undefined, origin as AskRequest) === caller;
    return !isAsk && current.senderOf((kind & HELD) === 0 ? origin : (origin as Held).origin, undefined) === caller;
  }

  /** Whether a message without a sender may come from the caller, whose ask must then stay behind it. */
  private mayHide(caller: ActorRef, queue: MessageQueue, at: number): boolean {
    const { type, cold, kernel } = this.cell;
    const kind = queue.kindAt(at);
    if ((kind & KIND_MASK) >= type.signals) return kind !== type.signals + Signal.Down;
    const publishers = cold?.publisherNodes;
    if (publishers === undefined || (kind & ASK) !== 0) return false;
    return publishers.has(caller.nodeIndex) || kernel.nodes.isRemote(caller.nodeIndex);
  }
}
