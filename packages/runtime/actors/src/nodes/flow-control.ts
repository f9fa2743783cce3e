/**
 * Flow control for single actors, so that a full mailbox does not block the lane that all actors of a node share.
 *
 * 1. A mailbox is full, and the node's overflow allowance is used up. The node sends `pause-sending` with the actor's id.
 * 2. The sending node sets that actor's messages aside in its `Backlog`, and replies `sending-paused`.
 * 3. The receiving node accepts the messages that were already in the lane, which frees the lane for other actors.
 * 4. When the mailbox has drained to half, the receiving node sends `resume-sending`.
 *
 * Nothing is sent while mailboxes keep up. A node that does not confirm a pause gets no more than the overflow allowance.
 */

import type { Cell } from '../cell/cell.ts';
import type { KernelListener } from '../kernel/extension.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { Channel } from './control.ts';
import { isId, TIE } from './wire.ts';

/** The most messages, and bytes on the wire, that a node accepts for all paused actors. Further frames block their lane. */
const IN_FLIGHT_MESSAGES_MAX = 1 << 20;
const IN_FLIGHT_BYTES_MAX = 1 << 28;
/**
 * Each confirmation lets its node send this many bytes to actors whose pause it has not confirmed yet. Otherwise every
 * one of a thousand slow actors would block the lane for a round trip.
 */
const UNCONFIRMED_BYTES = 1 << 18;

interface FlowMessage {
  readonly op: 'pause-sending' | 'sending-paused' | 'resume-sending';
  /** The actor whose mailbox is full. */
  readonly id: number;
}

/** A local actor for which other nodes were asked to pause. */
interface Paused {
  /** By node: whether it has confirmed. */
  readonly nodes: Map<number, boolean>;
  /** The messages and bytes accepted since the pause. */
  messages: number;
  bytes: number;
}

type FlowKernel = Pick<Kernel, 'control' | 'exported' | 'host' | 'isUp'>;

export class FlowControl implements KernelListener {
  private readonly kernel: FlowKernel;
  private readonly channel: Channel<FlowMessage>;
  private readonly retry: (from: number) => void;
  private readonly paused = new Map<Cell, Paused>();
  private messages = 0;
  private bytes = 0;
  /** By node: what is left of `UNCONFIRMED_BYTES`. */
  private readonly unconfirmedBytes = new Map<number, number>();
  /** By node: the ids of its actors whose pause begins on the next turn of the event loop. */
  private readonly requested = new Map<number, Set<number>>();

  /** @param retry Offers the frames that block the lane from a node again. */
  constructor(kernel: FlowKernel, retry: (from: number) => void) {
    this.kernel = kernel;
    this.retry = retry;
    const spec = { fields: [['id', isId]], kind: TIE } as const;
    this.channel = kernel.control.register<FlowMessage>({
      'pause-sending': { ...spec, handle: (from, { id }) => this.onPause(from, id) },
      'sending-paused': { ...spec, handle: (from, { id }) => this.onConfirmed(from, id) && retry(from) },
      'resume-sending': { ...spec, handle: (from, { id }) => this.onResume(from, id) },
    });
  }

  /** Pauses a node that has sent a frame to a full mailbox. @returns whether the mailbox may take the frame */
  admit(from: number, cell: Cell, bytes: number): boolean {
    let paused = this.paused.get(cell);
    if (paused === undefined) this.paused.set(cell, (paused = { nodes: new Map(), messages: 0, bytes: 0 }));
    if (!paused.nodes.has(from)) {
      paused.nodes.set(from, false);
      this.send(from, 'pause-sending', cell.ref.id);
    }
    if (this.messages >= IN_FLIGHT_MESSAGES_MAX || this.bytes >= IN_FLIGHT_BYTES_MAX) return false;
    // A node that has exited cannot confirm, and has only the content of its lane left to send.
    if (!paused.nodes.get(from) && this.kernel.isUp(from)) {
      const left = (this.unconfirmedBytes.get(from) ?? 0) - bytes;
      if (left < 0) return false;
      this.unconfirmedBytes.set(from, left);
    }
    this.count(paused, 1, bytes);
    return true;
  }

  /** Resumes the nodes that send to an actor, after its mailbox has drained or it has stopped. */
  release(cell: Cell): void {
    const paused = this.paused.size === 0 ? undefined : this.paused.get(cell);
    if (paused === undefined) return;
    this.paused.delete(cell);
    this.count(paused, -paused.messages, -paused.bytes);
    for (const node of paused.nodes.keys()) this.send(node, 'resume-sending', cell.ref.id);
  }

  onNodeDown(node: number): void {
    this.requested.delete(node);
    this.unconfirmedBytes.delete(node);
    for (const { nodes } of this.paused.values()) if (nodes.has(node)) nodes.set(node, false);
    // A lane with redelivery outlives its reader, whose next incarnation would never resume these actors.
    this.kernel.host.transport.backlogOf?.(node)?.resumeAll();
    // Its last messages must reach their mailboxes before the signals that report its exit.
    this.retry(node);
  }

  /** Frames of the node's previous incarnation may still block its lane, until the new one confirms. */
  onNodeUp(node: number): void {
    for (const [cell, { nodes }] of this.paused) if (nodes.has(node)) this.send(node, 'pause-sending', cell.ref.id);
  }

  /** A pause begins on the next turn, so that it cannot come between a resolved `ref.room()` and the caller's `tell`. */
  private onPause(node: number, id: number): void {
    const { host } = this.kernel;
    const requested = this.requested.get(node);
    if (requested !== undefined) return void requested.add(id);
    const ids = new Set([id]);
    this.requested.set(node, ids);
    host.turns.later(() => {
      if (this.requested.get(node) !== ids) return;
      this.requested.delete(node);
      if (host.transport.backlogOf?.(node)?.pause(ids)) for (const id of ids) this.send(node, 'sending-paused', id);
    });
  }

  private onConfirmed(node: number, id: number): boolean {
    const nodes = this.paused.get(this.kernel.exported(id) as Cell)?.nodes;
    if (nodes?.get(node) !== false) return false;
    nodes.set(node, true);
    this.unconfirmedBytes.set(node, UNCONFIRMED_BYTES);
    return true;
  }

  private onResume(node: number, id: number): void {
    this.requested.get(node)?.delete(id);
    this.kernel.host.transport.backlogOf?.(node)?.resume(id);
  }

  private count(paused: Paused, messages: number, bytes: number): void {
    paused.messages += messages;
    paused.bytes += bytes;
    this.messages += messages;
    this.bytes += bytes;
  }

  private send(node: number, op: FlowMessage['op'], id: number): void {
    if (this.kernel.isUp(node)) this.channel.send(node, { op, id });
  }
}
