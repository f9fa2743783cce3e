/**
 * What leaves for other nodes besides users' messages, and what becomes of frames that never got there.
 *
 * Asks to other nodes are known here by their correlation until they are answered.
 */

import { isTroupeError } from '@troupe/protocol';
import { InFlight } from '../ask/in-flight.ts';
import type { PendingAsk } from '../ask/pending-ask.ts';
import type { Question } from '../ask/question.ts';
import type { Kernel } from '../kernel.ts';
import { plainError } from '../plain-error.ts';
import type { Marker } from '../snapshot/snapshot-control.ts';
import { Stat } from '../stats.ts';
import type { ControlMessage, Envelope, MessageOf } from './control.ts';
import { systemStopped } from './nodes.ts';
import { type Address, FrameType, ITEM, NEWS, NOBODY, packedSender, TIE } from './wire.ts';

/** 32 bits on the wire. */
const CORRELATION_MAX = 0xffff_fffe;

export class Departures {
  /** Asks to other nodes, by correlation. */
  readonly pending = new InFlight<PendingAsk>();
  declare private readonly kernel: Kernel;
  private correlation = 0;

  constructor(kernel: Kernel) {
    this.kernel = kernel;
  }

  /** @throws TROUPE_NODE_BUSY where its sender can do something about it */
  control(node: number, message: ControlMessage): void {
    const { transport } = this.kernel.host;
    const kind = KINDS.get(message.op) ?? 0;
    try {
      transport.send(node, FrameType.Control, kind, 0, 0, 0, 0, message, undefined);
    } catch (refused) {
      if (isTroupeError(refused, 'TROUPE_NODE_BUSY')) return this.drop(node, message.op, refused, mayRefuse(message));
      // An error that can't cross goes as its bones; any other value is the caller's matter.
      const bare = bareErrors(message, refused);
      if (bare === undefined) throw refused;
      transport.send(node, FrameType.Control, kind, 0, 0, 0, 0, bare, undefined);
    }
  }

  /** Sets a link or a monitor. Published at once: a message that is sent next, along the other lane, may end its actor. */
  tie(node: number, message: MessageOf<'link' | 'monitor'>): void {
    this.control(node, message);
    this.kernel.host.transport.flush();
  }

  /** Along both lanes. @throws TROUPE_NODE_BUSY */
  marker(node: number, marker: Marker): void {
    const { transport } = this.kernel.host;
    transport.send(node, FrameType.Control, 0, 0, 0, 0, 0, marker, undefined);
    transport.send(node, FrameType.Tell, 0, NOBODY, 0, 0, 0, marker, undefined);
  }

  failure(node: number, correlation: number, error: unknown): void {
    if (!this.kernel.isUp(node)) return;
    const { transport } = this.kernel.host;
    try {
      transport.send(node, FrameType.Failure, 0, 0, 0, correlation, 0, error, undefined);
    } catch (refused) {
      if (isTroupeError(refused, 'TROUPE_NODE_BUSY')) return this.drop(node, 'failure', refused, false);
      transport.send(node, FrameType.Failure, 0, 0, 0, correlation, 0, plainError(error, refused), undefined);
    }
  }

  /** Its node does not read what it is told: whoever can be told so is, and what can't wait longer is dropped. */
  drop(node: number, what: string, why: Error, mayRefuse: boolean): void {
    if (mayRefuse) throw why;
    this.kernel.refusals.add('an answer or a signal', { to: this.kernel.nodeName(node), what }, Stat.RepliesDropped);
  }

  /** The one that the next ask to another node has at the earliest. */
  get correlationNext(): number {
    return this.correlation >= CORRELATION_MAX ? 1 : this.correlation + 1;
  }

  nextCorrelation(): number {
    // One that is still open is not given out again.
    do this.correlation = this.correlationNext;
    while (this.pending.has(this.correlation));
    return this.correlation;
  }

  /** Who waits for this ask, as addresses, the asker first. */
  chainOf(ask: PendingAsk): Address[] {
    const chain: Address[] = [];
    let question: Question | undefined = ask;
    // Whoever has its answer, or gave up, waits no longer.
    while (question !== undefined && !question.settled) {
      const local: PendingAsk | undefined = question.local;
      if (local === undefined) return [...chain, ...question.chain];
      if (local.asker === undefined) return chain;
      chain.push([this.kernel.index, this.kernel.refs.exportId(local.asker)]);
      question = local.parent;
    }
    return chain;
  }

  /**
   * A frame that never got to its node, `from` this one or one that has ended. A tell's payload may still be its sender's own:
   * the dead letter has a copy.
   *
   * @throws TROUPE_VALUE_REFUSED
   */
  undelivered(
    from: number,
    node: number,
    type: number,
    kind: number,
    target: number,
    sender: number,
    correlation: number,
    payload: unknown,
    refused?: unknown,
  ): void {
    const { kernel } = this;
    if (type === FrameType.Tell) {
      // A snapshot's marker: its taker hears of the node's end.
      if (target === NOBODY) return;
      const reason = refused === undefined ? 'node-down' : 'malformed';
      const copy = kernel.copy(payload, 'payload');
      kernel.deadLetters.add(kernel.refs.known(node, target), kind, copy, reason, packedSender(from, sender));
    } else if (type === FrameType.Ask) this.pending.get(correlation)?.fail(refused ?? kernel.control.nodeDown(node));
    else if (refused !== undefined && type === FrameType.Reply) this.failure(node, correlation, refused);
    else if (refused !== undefined) {
      kernel.host.log.error({ to: kernel.nodeName(node), err: refused }, 'a frame that had to wait could not be sent');
      if (type === FrameType.Control) kernel.control.unsent(node, payload as Envelope, refused);
    }
  }

  onNodeDown(node: number): void {
    // An error each: every asker's stack is its own.
    for (const ask of this.pending.values())
      if (ask.target.nodeIndex === node) ask.fail(this.kernel.control.nodeDown(node));
  }

  /** No ask is answered any more. */
  close(): void {
    for (const ask of this.pending.values()) ask.fail(systemStopped());
  }
}

/** How many of them may wait for a full lane: see `Backlog`. */
const KINDS: ReadonlyMap<ControlMessage['op'], number> = new Map([
  ['publish', NEWS],
  ['event', ITEM],
  ['stream-item', ITEM],
  ...(
    [
      'name-bind',
      'name-release',
      'name-forgo',
      'name-awaited',
      'offer',
      'withdraw',
      'link',
      'unlink',
      'exit',
      'monitor',
      'demonitor',
      'down',
      'child-ended',
      'child-gone',
      'child-forgo',
      'stream-end',
      'stream-cancel',
    ] as const
  ).map((op) => [op, TIE] as const),
]);

/** Its sender says it again later, or waits for an answer, or for an end in order. */
const OWN_MATTER: ReadonlySet<string> = new Set<ControlMessage['op']>([
  'stream-item',
  'snapshot-part',
  'snapshot-done',
  'snapshot-refused',
]);
const mayRefuse = (message: ControlMessage): boolean =>
  OWN_MATTER.has(message.op) || ('request' in message && (message as { op: string }).op !== 'answer');

/** The message with the bones of its error; undefined where it has none. */
export function bareErrors(message: ControlMessage, refused: unknown): ControlMessage | undefined {
  if ('error' in message && message.error !== undefined)
    return { ...message, error: plainError(message.error, refused) } as never;
  if (message.op === 'event' && 'error' in message.event)
    return { ...message, event: { ...message.event, error: plainError(message.event.error, refused) } } as never;
  if ('reason' in message && message.reason?.error !== undefined)
    return { ...message, reason: { ...message.reason, error: plainError(message.reason.error, refused) } } as never;
  return undefined;
}
