/** Records a node's events, each with its time on the node's clock. It exists only if tracing is enabled. */

import { ASK, type Cell, KIND_MASK } from '../cell/cell.ts';
import { plainError } from '../diagnostics/plain-error.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { Postmark } from '../mailbox/held.ts';
import { FrameType, NO_ACTOR } from '../nodes/wire.ts';
import type { KernelEvent } from '../observers/events.ts';
import type { ActorRef } from '../send/ref.ts';
import { coreLabel, LABEL_MARK } from './core-label.ts';
import type { NodeClock } from './node-clock.ts';
import type { Times } from './system-clock.ts';
import { type RecordedKind, type TraceMemory, Word } from './trace-memory.ts';
import { CODES, TraceWriter } from './trace-writer.ts';

const { start, send, receive, begin, end, timer } = CODES;

export class Recorder {
  finishing: Cell | undefined = undefined;
  private readonly kernel: Kernel;
  private readonly clock: NodeClock;
  private readonly writer: TraceWriter;
  /** Caches the target of the last remote message, since consecutive messages often have the same target. */
  private lastTarget: ActorRef | undefined = undefined;

  constructor(kernel: Kernel, clock: NodeClock, memory: TraceMemory) {
    this.kernel = kernel;
    this.clock = clock;
    this.writer = new TraceWriter(memory);
  }

  /** @see Causality.detach */
  detach(): void {
    this.writer.detach();
  }

  /**
   * Records the start of this incarnation at the clock's current time. `cause` is the request that started it, if any.
   */
  started(cause: Postmark | undefined): void {
    const { writer } = this;
    this.now(start);
    if (cause !== undefined) {
      writer.message(FrameType.Control, cause.node, cause.lamport);
      writer.peer(cause.node);
    }
    writer.end();
  }

  /** Records the request to start an incarnation of another node. */
  starts(node: number, mark: Postmark): void {
    const { writer } = this;
    this.begin(send, mark.lamport, mark.times);
    writer.message(FrameType.Control, mark.node, mark.lamport);
    writer.label('start');
    writer.peer(node);
    writer.end();
  }

  /** Records a message sent to another node. */
  sent(
    node: number,
    type: FrameType,
    kind: number,
    target: number,
    payload: unknown,
    lamport: number,
    times: Times,
  ): void {
    const { writer, kernel } = this;
    const isMarker = isMarkerFrame(type, target);
    const sender = this.finishing ?? kernel.current.cell();
    if (type === FrameType.Tell && !isMarker && this.joins(send, kind, node, sender, target, lamport, lamport)) return;
    this.begin(send, lamport, times);
    writer.message(isMarker ? FrameType.Control : type, kernel.index, lamport);
    writer.peer(node);
    if (sender !== undefined) writer.actor(Word.Actor, sender.ref);
    if (type === FrameType.Control || isMarker) writer.label((payload as { readonly op: string }).op);
    else if (type <= FrameType.Ask) {
      let ref = this.lastTarget;
      if (ref?.id !== target || ref.nodeIndex !== node) this.lastTarget = ref = kernel.refs.known(node, target);
      this.target(ref, kind);
    }
    writer.end();
  }

  /**
   * Records a message received from another node, where it was sent at `lamport`. The clock has already been advanced.
   */
  received(from: number, type: number, kind: number, target: number, correlation: number, lamport: number): void {
    const { writer, kernel } = this;
    const isMarker = isMarkerFrame(type, target);
    const isTell = type === FrameType.Tell && !isMarker;
    if (isTell && this.joins(receive, kind, from, undefined, target, this.clock.lamport, lamport)) return;
    this.now(receive);
    writer.message(isMarker ? FrameType.Control : type, from, lamport);
    writer.peer(from);
    if (isMarker) {
      writer.end();
      return;
    }
    if (type <= FrameType.Ask) {
      const cell = kernel.exported(target);
      if (cell !== undefined) this.target(cell.ref, kind);
    } else {
      // Attribute a reply to the actor that asked.
      const caller = kernel.departures.pending.get(correlation)?.caller;
      if (caller !== undefined && type !== FrameType.Control) writer.actor(Word.Actor, caller.ref);
    }
    writer.end();
  }

  /** Records a message between two local actors. The clock has already been advanced. */
  sentHere(sender: Cell | undefined, target: Cell, kind: number, mark: Postmark): void {
    const { writer, kernel } = this;
    if (this.joins(send, kind, kernel.index, sender, target, mark.lamport, mark.lamport)) return;
    this.now(send);
    writer.message((kind & ASK) === 0 ? FrameType.Tell : FrameType.Ask, kernel.index, mark.lamport);
    writer.peer(kernel.index);
    if (sender !== undefined) writer.actor(Word.Actor, sender.ref);
    this.target(target.ref, kind & KIND_MASK);
    writer.end();
  }

  /** Records the start of a handler. */
  began(cell: Cell, kind: number, mark: Postmark | undefined, payload: unknown): void {
    const label = cell.type.core === undefined ? '' : coreLabel(payload);
    this.clock.tick();
    const { lamport } = this.clock;
    if (mark !== undefined && this.joins(begin, kind, mark.node, cell, label, lamport, mark.lamport)) return;
    this.handler(begin, cell, kind, mark, label);
  }

  /** Records the end of a handler. */
  ended(cell: Cell, kind: number, mark: Postmark | undefined): void {
    this.clock.tick();
    if (this.writer.closes(cell, this.kernel.dispatcher.recentTime, this.clock.lamport)) return;
    this.handler(end, cell, kind, mark);
  }

  /** Records that an actor's timer fired. */
  timer(cell: Cell, kind: number): void {
    this.actor(timer, cell.ref);
    this.writer.kind(cell.type.interface, kind);
    this.writer.end();
  }

  /** Records a system event. */
  observe(event: KernelEvent): void {
    switch (event.type) {
      case 'started':
        return this.life('spawn', event.actor, '');
      case 'stopped':
        return this.life('stop', event.actor, event.reason.kind);
      case 'failed':
        return this.life('fail', event.actor, `${event.in}: ${plainError(event.error).message}`);
      case 'restarted':
        return this.life('restart', event.actor, event.reason.kind);
      case 'node-down':
      case 'node-up': {
        const { writer } = this;
        this.tick(CODES[event.type]);
        writer.peer(this.kernel.nodes.all.indexOf(event.node));
        if (event.type === 'node-down') writer.reason(event.reason);
        writer.end();
        return;
      }
      default:
    }
  }

  private life(kind: RecordedKind, actor: ActorRef, text: string): void {
    // The main node also receives the events of other nodes, which record them themselves.
    if (actor.nodeIndex !== this.kernel.index) return;
    this.actor(CODES[kind], actor);
    if (text !== '') this.writer.reason(text);
    this.writer.end();
  }

  private handler(code: number, { ref, type }: Cell, kind: number, mark: Postmark | undefined, label = ''): void {
    const { writer } = this;
    this.now(code);
    writer.actor(Word.Actor, ref);
    if (label === '') writer.kind(type.interface, kind & KIND_MASK);
    else writer.label(`${type.interface.kinds[kind & KIND_MASK] ?? 'signal'}${LABEL_MARK}${label}`);
    if (mark !== undefined)
      writer.message((kind & ASK) === 0 ? FrameType.Tell : FrameType.Ask, mark.node, mark.lamport);
    writer.end();
  }

  /** @see TraceWriter.joins */
  private joins(
    code: number,
    kind: number,
    node: number,
    who: Cell | undefined,
    whom: Cell | number | string,
    lamport: number,
    sent: number,
  ): boolean {
    return this.writer.joins(code, kind, node, who, whom, this.kernel.dispatcher.recentTime, lamport, sent);
  }

  private target(ref: ActorRef, kind: number): void {
    this.writer.actor(Word.Target, ref);
    this.writer.kind(ref.interface, kind);
  }

  private actor(code: number, ref: ActorRef): void {
    this.tick(code);
    this.writer.actor(Word.Actor, ref);
  }

  private tick(code: number): void {
    this.clock.tick();
    this.now(code);
  }

  /** Begins an event at the clock's current time. */
  private now(code: number): void {
    const { clock } = this;
    this.begin(code, clock.lamport, clock.times);
  }

  private begin(code: number, lamport: number, times: Times): void {
    // The physical time is read only once per batch. Ordering does not depend on it.
    this.writer.begin(code, this.kernel.dispatcher.recentTime, lamport, times);
  }
}

/** Whether a frame is a snapshot marker, which travels as a tell but is recorded as a control message. */
const isMarkerFrame = (type: number, target: number): boolean => type === FrameType.Tell && target === NO_ACTOR;
