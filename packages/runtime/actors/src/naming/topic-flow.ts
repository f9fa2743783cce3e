/**
 * Backpressure for published payloads between nodes. A node always delivers the payloads that it receives, so a payload
 * is either in a lane or in a mailbox, where snapshots and drains find it. Two rules bound their number:
 *
 * 1. A sender asks for a confirmation after each batch, and so knows how much a node has not read.
 * 2. If a `block` mailbox is full and the overflow allowance is used up, its node sends `topic-pause`, and
 *    `topic-resume` when the mailbox has drained. A main node that relays a topic passes both kinds of bottleneck on in
 *    the same way.
 *
 * An actor that meets a bottleneck is paused. Other publishers get an error after `OUTSIDE_BYTES_MAX`, as for tells.
 */

import { isTroupeError } from '@troupe/protocol';
import type { Cell } from '../cell/cell.ts';
import type { Milliseconds } from '../host/host.ts';
import type { KernelListener } from '../kernel/extension.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { Bottleneck } from '../mailbox/bottleneck.ts';
import { OUTSIDE_BYTES_MAX } from '../nodes/backlog.ts';
import type { Channel } from '../nodes/control.ts';
import { text } from '../nodes/control-check.ts';
import type { MessageOf } from '../nodes/control-messages.ts';
import { LaneBarriers } from '../nodes/lane-barriers.ts';
import { NodeQuota } from '../nodes/node-quota.ts';
import { TIE } from '../nodes/wire.ts';

/** A confirmation is requested after this many bytes. */
const BATCH_BYTES = 1 << 18;
/** Publishers wait while a node has not confirmed this many bytes. */
const UNREAD_BYTES_MAX = 1 << 22;
/** The delay before a request is repeated that found too many others queued. */
const RETRY: Milliseconds = 10;

type FlowMessage =
  | { readonly op: 'topic-pause' | 'topic-resume'; readonly topic: string }
  | (Omit<MessageOf<'probe'>, 'op'> & { readonly op: 'topic-probe'; readonly topic: string });

/** The size of all payloads so far, and of those whose publishers cannot be paused. */
interface Total {
  bytes: number;
  outside: number;
}

/** The state that this node keeps about one incarnation of another node. */
class Peer {
  readonly sent: Total = { bytes: 0, outside: 0 };
  /** The value of `sent` at the last request that it has confirmed. */
  read: Total = { bytes: 0, outside: 0 };
  /** The value of `sent.bytes` at the last request. */
  requested = 0;
  /** Clears when it confirms the last complete batch. */
  lastBatch: Bottleneck | undefined = undefined;
  /** The topics that it has paused, each with the bytes that were sent since by publishers that cannot be paused. */
  readonly paused = new Map<string, { readonly bottleneck: Bottleneck; bytes: number }>();
  pausedBytes = 0;
  /** The topics that this node has asked it to pause, each with the causes. */
  readonly pausing = new Map<string, Set<Bottleneck>>();
  /** The topics on which it is sent nothing until it has caught up. */
  readonly postponed = new Set<string>();
}

/** One node's accounts of the payloads that it has sent, and of the pauses in both directions. */
export class TopicFlow implements KernelListener {
  private onPaused: ((topic: string, bottleneck: Bottleneck) => void) | undefined = undefined;
  private readonly kernel: Kernel;
  private readonly channel: Channel<FlowMessage>;
  private readonly quota: NodeQuota;
  private readonly peers = new Map<number, Peer>();
  /** The local subscribers that publishers wait for. */
  private readonly full = new Map<Cell, Bottleneck>();
  /** The bytes that each of them has got beyond its capacity from local publishers that cannot be paused. */
  private readonly overflow = new Map<Cell, number>();

  constructor(kernel: Kernel) {
    this.kernel = kernel;
    this.quota = new NodeQuota(kernel, 'paused topics');
    const fields = [['topic', text]] as const;
    this.channel = kernel.control.register<FlowMessage>({
      'topic-pause': { fields, kind: TIE, handle: (from, { topic }) => this.onPause(from, topic) },
      'topic-resume': { fields, kind: TIE, handle: (from, { topic }) => this.onResume(from, topic) },
      'topic-probe': {
        fields: [...fields, ...(kernel.control.specOf('probe')?.fields ?? [])],
        handle: (from, { topic, ...probe }) => {
          for (const cause of this.peers.get(from)?.pausing.get(topic) ?? []) cause.follow({ ...probe, op: 'probe' });
        },
      },
    });
  }

  /** Counts a payload that was sent to a node. `isOutside` means that its publisher cannot be paused. */
  count(node: number, topic: string, bytes: number, isOutside: boolean): void {
    const peer = this.peerOf(node);
    peer.sent.bytes += bytes;
    if (isOutside) {
      peer.sent.outside += bytes;
      const paused = peer.paused.get(topic);
      if (paused !== undefined) {
        paused.bytes += bytes;
        peer.pausedBytes += bytes;
      }
    }
    if (peer.sent.bytes - peer.requested >= BATCH_BYTES) this.endBatch(node, peer);
  }

  /** Returns the bottleneck that a publisher of the topic should wait for, on the way to a node or behind it. */
  bottleneckOf(node: number, topic: string): Bottleneck | undefined {
    const peer = this.peers.get(node);
    if (peer === undefined) return undefined;
    const isBehind = peer.sent.bytes - peer.read.bytes >= UNREAD_BYTES_MAX;
    return peer.paused.get(topic)?.bottleneck ?? (isBehind ? peer.lastBatch : undefined);
  }

  /** Returns whether a publisher that cannot be paused may send the topic to a node. */
  accepts(node: number, topic: string): boolean {
    const peer = this.peers.get(node);
    if (peer === undefined) return true;
    return this.isReading(node) && (peer.pausedBytes < OUTSIDE_BYTES_MAX || !peer.paused.has(topic));
  }

  /** Returns the bottlenecks for which `accepts` would fail, if it allowed only this share of each limit. */
  overflowsOf(node: number, topic: string, share: number): Bottleneck[] {
    const peer = this.peers.get(node);
    const paused = peer?.paused.get(topic);
    const all: Bottleneck[] = [];
    if (peer?.lastBatch === undefined) return all;
    if (paused !== undefined && peer.pausedBytes >= share * OUTSIDE_BYTES_MAX) all.push(paused.bottleneck);
    if (peer.sent.outside - peer.read.outside >= share * OUTSIDE_BYTES_MAX) all.push(peer.lastBatch);
    return all;
  }

  /** Returns whether a node has read enough of the payloads whose publishers cannot be paused. */
  isReading(node: number): boolean {
    const peer = this.peers.get(node);
    return peer === undefined || peer.sent.outside - peer.read.outside < OUTSIDE_BYTES_MAX;
  }

  /** Returns whether a node is too far behind to be sent a topic. If so, `onCaughtUp` of the first such call runs later. */
  postpone(node: number, topic: string, onCaughtUp: () => void): boolean {
    const peer = this.peers.get(node);
    if (peer === undefined) return false;
    if (peer.postponed.has(topic)) return true;
    const bottleneck = this.bottleneckOf(node, topic);
    if (bottleneck === undefined) return false;
    peer.postponed.add(topic);
    bottleneck.onClear(() => {
      peer.postponed.delete(topic);
      if (this.peers.get(node) === peer && this.kernel.isUp(node)) onCaughtUp();
    });
    return true;
  }

  /** Counts a payload that a local publisher, which cannot be paused, has added to a full mailbox. */
  countOverflow(cell: Cell, bytes: number): void {
    this.mailboxOf(cell);
    this.overflow.set(cell, (this.overflow.get(cell) ?? 0) + bytes);
  }

  isOverflowing(cell: Cell, share: number): boolean {
    return (this.overflow.get(cell) ?? 0) >= share * OUTSIDE_BYTES_MAX;
  }

  /** Asks a node to pause a topic until a bottleneck has cleared. */
  pause(node: number, topic: string, cause: Bottleneck): void {
    if (!this.kernel.isUp(node)) return;
    const peer = this.peerOf(node);
    const causes = peer.pausing.get(topic) ?? new Set();
    if (causes.has(cause)) return;
    if (causes.add(cause).size === 1) {
      peer.pausing.set(topic, causes);
      this.send(node, { op: 'topic-pause', topic });
    }
    cause.onClear(() => {
      causes.delete(cause);
      if (causes.size > 0 || this.peers.get(node) !== peer) return;
      peer.pausing.delete(topic);
      this.send(node, { op: 'topic-resume', topic });
    });
  }

  /**
   * Calls one listener for each pause by another node, beginning with the current ones. An extension can thus pause its
   * own senders, under a topic name that it reserves.
   */
  watchPauses(listener: (topic: string, bottleneck: Bottleneck) => void): void {
    this.onPaused = listener;
    for (const { paused } of this.peers.values()) for (const [topic, each] of paused) listener(topic, each.bottleneck);
  }

  /** Returns the bottleneck that a subscriber's full mailbox is, until it has drained. */
  mailboxOf(cell: Cell): Bottleneck {
    const known = this.full.get(cell);
    if (known !== undefined) return known;
    const { admission, probes } = this.kernel;
    const bottleneck = new Bottleneck((probe) => probes.chase(cell, probe));
    this.full.set(cell, bottleneck);
    const over = new Promise<void>((resolve) => bottleneck.onClear(resolve));
    void admission.roomHere(cell, over).then(() => this.release(cell));
    return bottleneck;
  }

  /** Resumes the publishers that wait for a subscriber. */
  release(cell: Cell): void {
    const bottleneck = this.full.get(cell);
    this.full.delete(cell);
    this.overflow.delete(cell);
    bottleneck?.clear();
  }

  onNodeDown(node: number): void {
    const peer = this.peers.get(node);
    this.peers.delete(node);
    this.quota.clear(node);
    for (const { bottleneck } of peer?.paused.values() ?? []) bottleneck.clear();
  }

  /** Ends all waits when the system stops. */
  close(): void {
    for (const node of this.peers.keys()) this.onNodeDown(node);
  }

  private endBatch(node: number, peer: Peer): void {
    const { kernel } = this;
    const { departures, timers } = kernel;
    const sent = { ...peer.sent };
    // The payloads may wait behind a message for a full mailbox.
    const bottleneck = (peer.lastBatch = new Bottleneck((probe) => {
      if (kernel.isUp(node)) departures.control(node, { ...probe, id: 0, correlation: 0 });
    }));
    peer.requested = sent.bytes;
    const confirmed = (): void => {
      if (sent.bytes > peer.read.bytes) peer.read = sent;
      bottleneck.clear();
    };
    const barriers = kernel.use(LaneBarriers);
    const request = (): void =>
      void barriers.confirm(node).then(confirmed, (error) => {
        if (isTroupeError(error, 'TROUPE_NODE_BUSY')) timers.after(RETRY, request);
        else confirmed();
      });
    request();
  }

  private onPause(node: number, topic: string): void {
    if (!this.kernel.isUp(node) || this.peerOf(node).paused.has(topic)) return;
    this.quota.take(node);
    const bottleneck = new Bottleneck((probe) => this.send(node, { ...probe, op: 'topic-probe', topic }));
    this.peerOf(node).paused.set(topic, { bottleneck, bytes: 0 });
    this.onPaused?.(topic, bottleneck);
  }

  private onResume(node: number, topic: string): void {
    const peer = this.peers.get(node);
    const paused = peer?.paused.get(topic);
    if (peer === undefined || paused === undefined) return;
    this.quota.give(node);
    peer.paused.delete(topic);
    peer.pausedBytes -= paused.bytes;
    paused.bottleneck.clear();
  }

  private peerOf(node: number): Peer {
    let peer = this.peers.get(node);
    if (peer === undefined) this.peers.set(node, (peer = new Peer()));
    return peer;
  }

  private send(node: number, message: FlowMessage): void {
    if (this.kernel.isUp(node)) this.channel.send(node, message);
  }
}
