/**
 * `ref.room()` for an actor on another node. The caller's node sends `room`, which is answered when the mailbox has a
 * free slot. That suffices for a `block` mailbox, which accepts a tell from another node even when it is full.
 *
 * Any other mailbox would drop the tell, so it needs two more steps:
 *
 * 1. The request travels on the reply lane, and may overtake the caller's earlier tells. It therefore waits for a
 *    `room-barrier` on the data lane. The first barrier is sent on request, and later ones right behind each `room`.
 * 2. The slot stays reserved until `room-over` arrives on the data lane, behind the caller's tell.
 */

import type { Cell } from '../cell/cell.ts';
import type { KernelListener } from '../kernel/extension.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { Channel } from '../nodes/control.ts';
import { asked, flag } from '../nodes/control-check.ts';
import { systemStopped } from '../nodes/nodes.ts';
import { FrameType, isCount, isId, NO_ACTOR, TIE } from '../nodes/wire.ts';
import type { ActorRef } from '../send/ref.ts';

/** `wait` numbers the calls of one node in ascending order. */
interface RoomRequest {
  readonly op: 'room';
  readonly id: number;
  readonly wait: number;
  /** Whether a `room-barrier` follows without being requested. */
  readonly hasBarrier: boolean;
}

type RoomMessage =
  | RoomRequest
  | { readonly op: 'room-needs-barrier'; readonly id: number }
  | { readonly op: 'room-barrier'; readonly wait: number }
  | { readonly op: 'room-over'; readonly wait: number };

/** The state that this node keeps about one incarnation of another node. */
class Peer {
  /** Its actors for which it has requested barriers. */
  readonly needsBarrier = new WeakSet<ActorRef>();
  /** By wait number: cancels a call of the peer, or ends its reservation. */
  readonly calls = new Map<number, () => void>();
  /** By wait number, in ascending order: continues a call that waits for its barrier. */
  readonly beforeBarrier = new Map<number, () => void>();
  /** The wait number in its last barrier. */
  barrier = 0;
}

export class RemoteRoom implements KernelListener {
  private readonly kernel: Kernel;
  private readonly channel: Channel<RoomMessage>;
  private readonly peers = new Map<number, Peer>();
  private waits = 0;

  constructor(kernel: Kernel) {
    this.kernel = kernel;
    const [id, wait] = [['id', isId] as const, ['wait', isCount] as const];
    const end = (from: number, { wait }: { readonly wait: number }): void => this.end(this.peerOf(from), wait);
    this.channel = kernel.control.register<RoomMessage>({
      room: {
        fields: [...asked, id, wait, ['hasBarrier', flag]],
        handle: (from, request) => this.onRequest(from, request),
      },
      'room-needs-barrier': { fields: [id], kind: TIE, handle: (from, { id }) => this.onNeedsBarrier(from, id) },
      'room-barrier': {
        fields: [wait],
        handle: () => {},
        handleInOrder: (from, { wait }) => this.onBarrier(from, wait),
      },
      'room-over': { fields: [wait], handle: end, handleInOrder: end },
    });
  }

  /** Resolves when the actor's mailbox and the lane to its node have free capacity. Resolving `over` cancels the wait. */
  room(ref: ActorRef, over: Promise<void> | undefined): Promise<void> {
    const { host, nodes } = this.kernel;
    const { transport } = host;
    const { nodeIndex, id } = ref;
    // Callbacks keep the calls in order. After an `await`, a call that had to wait could be passed by a newer one.
    return new Promise((resolve, reject) => {
      const send = (): void => void this.request(ref, over).then(answered, reject);
      const begin = (): void => {
        if (nodes.isClosed) reject(systemStopped());
        else if (transport.hasRoom(nodeIndex, id)) send();
        else transport.onRoom(nodeIndex, send, id);
      };
      // The request may have overtaken messages that have filled a `block` mailbox since.
      const answered = (): void => (transport.backlogOf?.(nodeIndex)?.isPaused(id) ? begin() : resolve());
      begin();
    });
  }

  onNodeDown(node: number): void {
    const peer = this.peers.get(node);
    this.peers.delete(node);
    for (const end of peer?.calls.values() ?? []) end();
  }

  private async request(ref: ActorRef, over: Promise<void> | undefined): Promise<void> {
    const { kernel } = this;
    const { nodeIndex: node, id } = ref;
    const peer = this.peerOf(node);
    const wait = ++this.waits;
    const hasBarrier = peer.needsBarrier.has(ref);
    let isWaiting = true;
    // Cancel the remote wait, or it would count against this node's limit of pending requests.
    void over?.then(() => {
      if (isWaiting && kernel.isUp(node)) this.channel.send(node, { op: 'room-over', wait });
    });
    const answer = this.channel.call(node, { op: 'room', id, wait, hasBarrier });
    if (hasBarrier) this.sendBehindTells(node, { op: 'room-barrier', wait });
    try {
      if ((await answer) !== true) return;
    } finally {
      isWaiting = false;
    }
    // The caller has sent its tell by the next turn of the event loop.
    kernel.host.turns.later(() => {
      if (this.peers.get(node) === peer) this.sendBehindTells(node, { op: 'room-over', wait });
    });
  }

  private onNeedsBarrier(node: number, id: number): void {
    this.peerOf(node).needsBarrier.add(this.kernel.refs.passing(node, id));
    this.sendBehindTells(node, { op: 'room-barrier', wait: this.waits });
  }

  /** Unlike `Channel.sendInOrder`, it does not release the messages for paused actors. */
  private sendBehindTells(node: number, message: RoomMessage): void {
    const { host, nodes } = this.kernel;
    if (nodes.isUp(node) && !nodes.isClosed)
      host.transport.send(node, FrameType.Tell, 0, NO_ACTOR, 0, 0, 0, message, undefined);
  }

  /** @returns true if a slot is reserved */
  private async onRequest(node: number, request: RoomRequest): Promise<true | undefined> {
    const peer = this.peerOf(node);
    const { wait } = request;
    const over = Promise.withResolvers<undefined>();
    this.end(peer, wait);
    peer.calls.set(wait, () => over.resolve(undefined));
    const isReserved = await Promise.race([this.findSlot(node, request, over.promise), over.promise]);
    if (!isReserved) this.end(peer, wait);
    return isReserved;
  }

  private async findSlot(node: number, request: RoomRequest, over: Promise<void>): Promise<true | undefined> {
    const { kernel } = this;
    const { id } = request;
    const peer = this.peerOf(node);
    if (kernel.exported(id) === undefined) await kernel.recovery.known(id);
    const cell = kernel.exported(id);
    if (cell === undefined) return undefined;
    // A node calls itself for an actor that it has not restarted yet. No lane is involved then.
    const mustReserve = node !== kernel.index && mayDrop(cell);
    if (mustReserve) await this.barrier(node, peer, request);
    await kernel.admission.roomHere(cell, over);
    if (!mustReserve) return undefined;
    void over.then(kernel.admission.reserve(cell));
    return true;
  }

  /** Resolves when the tells that were sent before the request have arrived, or never if it was cancelled. */
  private barrier(node: number, peer: Peer, { id, wait, hasBarrier }: RoomRequest): Promise<void> {
    return new Promise((resolve) => {
      if (!peer.calls.has(wait) || this.peers.get(node) !== peer) return;
      if (wait <= peer.barrier) return resolve();
      peer.beforeBarrier.set(wait, resolve);
      if (!hasBarrier) this.channel.send(node, { op: 'room-needs-barrier', id });
    });
  }

  private onBarrier(node: number, last: number): void {
    const peer = this.peerOf(node);
    peer.barrier = last;
    for (const [wait, proceed] of peer.beforeBarrier) {
      if (wait > last) return;
      peer.beforeBarrier.delete(wait);
      proceed();
    }
  }

  private end({ calls, beforeBarrier }: Peer, wait: number): void {
    calls.get(wait)?.();
    calls.delete(wait);
    beforeBarrier.delete(wait);
  }

  private peerOf(node: number): Peer {
    let peer = this.peers.get(node);
    if (peer === undefined) this.peers.set(node, (peer = new Peer()));
    return peer;
  }
}

const mayDrop = ({ mailbox }: Cell): boolean => mailbox.rules.some((rule) => rule !== 'block');
