/**
 * Sends a core's messages to its peers.
 *
 * A full lane does not pause a member as it does other actors, because two members that send to each other would
 * deadlock. Instead, a member without `startsAlone` stops accepting requests, which cause most of its messages, until
 * the lane has capacity.
 *
 * Messages to a live peer are lost only beyond `LINK_WAITING_MAX` or `LINK_HELD_MAX`, or in an isolation. Such losses
 * are counted.
 */

import type { NodeId } from '@troupe/protocol';
import type { Context } from '../api/context.ts';
import { FrameType } from '../nodes/wire.ts';
import type { ActorRef, Ref } from '../send/ref.ts';
import type { Peers } from './peer-table.ts';

/** The most messages that a member may send to one node while the lane is full. */
export const LINK_WAITING_MAX = 65_536;
/** The most messages buffered for one peer during its first lookup. */
export const LINK_HELD_MAX = 256;

/** Notifications to the member. They are called outside any handler. */
export interface LinkEvents {
  hasRoomAgain(): void;
  /** The lookup of this peer has finished, so the member should call `release`. */
  lookedFor(member: NodeId): void;
}

/** The protocol between members. Only the core knows the type of `message`. */
interface PeerProtocol {
  message(envelope: { readonly from: NodeId; readonly message: unknown }): void;
}

export class PeerLinks {
  /** The number of messages that the core sent, including those to itself. */
  sent = 0;
  /** The number of those that were dropped because the peer was missing or a limit was reached. */
  lost = 0;
  /** Set by the inspector. The member then drops all messages to and from its peers. */
  isIsolated = false;
  /** See `Companion.excludes`. */
  excludes: ((peer: NodeId) => boolean) | undefined = undefined;
  private readonly ctx: Context;
  private readonly self: NodeId;
  private readonly table: Peers;
  private readonly events: LinkEvents;
  /** By node: the number of messages sent since its lane became full. */
  private readonly waiting = new Map<number, number>();
  /** By peer: the messages buffered during its first lookup. */
  private readonly held = new Map<NodeId, unknown[]>();

  constructor(ctx: Context, self: NodeId, table: Peers, events: LinkEvents) {
    this.ctx = ctx;
    this.self = self;
    this.table = table;
    this.events = events;
  }

  /** Whether the lane to any peer is full. */
  get isFull(): boolean {
    return this.waiting.size > 0;
  }

  isCut(peer: NodeId): boolean {
    return peer !== this.self && (this.isIsolated || this.excludes?.(peer) === true);
  }

  send(to: NodeId, message: unknown): void {
    this.sent++;
    if (this.isCut(to)) {
      this.lost++;
      return;
    }
    const ref = this.table.find(to);
    if (ref === undefined) return this.hold(to, message);
    if (this.held.size > 0) this.release(to);
    this.sendTo(ref as Ref<PeerProtocol>, message);
  }

  /** Sends the messages buffered for a peer, or counts them as lost if it was not found. */
  release(to: NodeId): void {
    const held = this.held.get(to);
    if (held === undefined) return;
    this.held.delete(to);
    const ref = this.table.refs.get(to);
    if (ref === undefined) this.lost += held.length;
    else for (const message of held) this.sendTo(ref as Ref<PeerProtocol>, message);
  }

  close(): void {
    this.table.close();
    this.waiting.clear();
    this.held.clear();
  }

  /**
   * Buffers a message during the peer's first lookup. Otherwise a new member that knows only the leader would lose its
   * first vote requests, and the next round of votes for it. Nothing is buffered after a failed lookup, because the
   * peer is down.
   */
  private hold(to: NodeId, message: unknown): void {
    const lookUp = this.table.firstLookup(to);
    const held = this.held.get(to);
    if (lookUp === undefined || held?.length === LINK_HELD_MAX) this.lost++;
    else if (held !== undefined) held.push(message);
    else {
      this.held.set(to, [message]);
      void lookUp.then(() => this.events.lookedFor(to));
    }
  }

  private sendTo(ref: Ref<PeerProtocol>, message: unknown): void {
    const envelope = { from: this.self, message };
    if ((ref as unknown as ActorRef).nodeIndex === this.ctx.cell.kernel.index) ref.tell.message(envelope);
    else this.sendAway(ref, envelope);
  }

  private sendAway(ref: Ref<PeerProtocol>, envelope: unknown): void {
    const { id, nodeIndex, interface: its } = ref as unknown as ActorRef;
    const { kernel } = this.ctx.cell;
    const { transport } = kernel.host;
    const waiting = this.waiting.get(nodeIndex);
    if (waiting !== undefined && waiting >= LINK_WAITING_MAX) {
      this.lost++;
      return;
    }
    const sender = (this.ctx.self as unknown as ActorRef).id;
    const kind = its.kinds.indexOf('message');
    const hasRoom = transport.send(nodeIndex, FrameType.Tell, kind, id, sender, 0, 0, envelope, undefined);
    if (waiting !== undefined) this.waiting.set(nodeIndex, waiting + 1);
    else if (!hasRoom) {
      this.waiting.set(nodeIndex, 1);
      const resume = (): void => {
        this.waiting.delete(nodeIndex);
        if (this.waiting.size === 0) this.events.hasRoomAgain();
      };
      transport.onRoom(nodeIndex, resume, id);
    }
  }
}
