/**
 * The way of a core's messages to its peers. A core must go on taking messages whatever room there is on the way to others,
 * or two that send to one another would both wait: so a full lane does not pause the member, as it does other actors.
 * Instead a member that needs all others takes no new requests until there is room: most of its messages come from those.
 *
 * Nothing is lost on the way to a live peer but beyond `LINK_WAITING_MAX`, or `LINK_HELD_MAX`: such sends are dropped and counted.
 */

import type { NodeId } from '@troupe/protocol';
import type { Context } from '../context.ts';
import { FrameType } from '../nodes/wire.ts';
import type { ActorRef, Ref } from '../ref.ts';
import { PeerTable } from './peer-table.ts';

/** Messages of one member that may wait for room on the way to one node. */
export const LINK_WAITING_MAX = 65_536;
/** Messages that may wait for one peer while it is first looked for. */
export const LINK_HELD_MAX = 256;

/** What links tell their member, from outside any handler. */
export interface LinkEvents {
  hasRoomAgain(): void;
  /** What is held for this one can be let go: by `release`. */
  lookedFor(member: NodeId): void;
  /** Where peers are watched: one has ended. */
  readonly ended: ((member: NodeId) => void) | undefined;
}

/** What members say to one another; the core knows its own messages. */
interface PeerProtocol {
  message(envelope: { readonly from: NodeId; readonly message: unknown }): void;
}

export class PeerLinks {
  /** Messages of the core, to itself too. */
  sent = 0;
  /** Of those, the ones that found no way: to a peer that is not there, or beyond a bound. */
  lost = 0;
  private readonly ctx: Context;
  private readonly self: NodeId;
  private readonly table: PeerTable;
  private readonly events: LinkEvents;
  /** By node: how many were sent since its lane was found full. */
  private readonly waiting = new Map<number, number>();
  /** By peer: what was sent while it is first looked for. */
  private readonly held = new Map<NodeId, unknown[]>();

  /** @param known those that have been found already */
  constructor(
    ctx: Context,
    group: string,
    self: NodeId,
    events: LinkEvents,
    known?: ReadonlyMap<NodeId, Ref<unknown>>,
  ) {
    this.ctx = ctx;
    this.self = self;
    this.table = new PeerTable(ctx, group, self, events.ended, known);
    this.events = events;
  }

  /** The way to some peer is full. */
  get isFull(): boolean {
    return this.waiting.size > 0;
  }

  /** Those that have been found. */
  get found(): ReadonlyMap<NodeId, Ref<unknown>> {
    return this.table.refs;
  }

  findAll(ids: readonly NodeId[], found: () => void): void {
    this.table.findAll(ids, found);
  }

  /** One that was watched has stopped for good: another may come under its name. */
  forget(ref: Ref<unknown>): void {
    this.table.forget(ref);
  }

  send(to: NodeId, message: unknown): void {
    this.sent++;
    const ref = this.table.find(to);
    if (ref === undefined) return this.hold(to, message);
    if (this.held.size > 0) this.release(to);
    this.sendTo(ref as Ref<PeerProtocol>, message);
  }

  /** What was held for a peer is sent; or lost, where that was not there. */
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
   * 1. n4 has joined, and has heard of the leader alone; 2. it stands for election, and its requests are lost; 3. at its next try the
   * votes for it are. For one that was looked for in vain nothing is kept: it is down.
   */
  private hold(to: NodeId, message: unknown): void {
    const look = this.table.firstLook(to);
    const held = this.held.get(to);
    if (look === undefined || held?.length === LINK_HELD_MAX) this.lost++;
    else if (held !== undefined) held.push(message);
    else {
      this.held.set(to, [message]);
      void look.then(() => this.events.lookedFor(to));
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
      transport.onRoom(nodeIndex, () => {
        this.waiting.delete(nodeIndex);
        if (this.waiting.size === 0) this.events.hasRoomAgain();
      });
    }
  }
}
