/**
 * One thread's side of the cluster: the transport to nodes of other processes, and its links. The main node tells each
 * worker which definitions are listed and which processes are alive.
 */

import { type AnyDefinition, FrameType, type Kernel, type NodeNetwork, type Transport } from '@troupe/actors';
import { type Channel, REMOTE_FIRST, type RemoteNodes } from '@troupe/actors/host';
import { confirmAlive, tick } from '../../core/association.ts';
import { decodeRecord, encodeRecord, type Fields } from '../broker/records.ts';
import type { Settings } from '../settings.ts';
import { timeLeftAt } from '../wire/frames.ts';
import { decodePacket, encodePacket } from '../wire/packet.ts';
import { Addresses, type Identity } from './addresses.ts';
import { type Allowed, AllowList, allowedOf } from './allow-list.ts';
import { ClusterTimers } from './cluster-timers.ts';
import { ClusterTopics } from './cluster-topics.ts';
import { Gate } from './gate.ts';
import { CREDIT_BYTES } from './inbox.ts';
import { EPOCHS_PER_LIFE, Link, type LinkSetup } from './link.ts';
import { incarnationOf, NodeTable, type NodeTableMemory } from './node-table.ts';
import { SnapshotMembers } from './snapshot-members.ts';

/** What every thread of a process starts with. It is plain data. */
export interface NodeSetup {
  readonly settings: Settings;
  readonly self: Identity;
  readonly table: NodeTableMemory;
  /** One number in shared memory: the lowest feature level in the cluster. The main node writes it. */
  readonly featureLevel: Int32Array;
  /** One number in shared memory. See `segment-size.ts`. */
  readonly segmentBytes: Int32Array;
  readonly allowed: readonly Allowed[];
  /** The names of the topics that reach other processes. */
  readonly topics: readonly string[];
  /** The incarnations of the other processes that send heartbeats. */
  readonly peers: readonly string[];
}

/** The state of a node's connection to the broker. `failed` means that it could not open its first one, and is retrying. */
export type BusState = 'connecting' | 'connected' | 'failed';

/** Carries packets between nodes. It may lose, duplicate and reorder them. */
export interface Bus {
  readonly state?: BusState;
  /** Starts to receive the packets for a node. */
  listen(kernel: Kernel, id: string, receive: (packet: Uint8Array) => void): void;
  publish(to: string, packet: Uint8Array): void;
}

/** The control messages between the nodes of one process. The gate keeps other processes from sending them. */
export type LocalMessage =
  | { readonly op: 'cluster-sync'; readonly allowed: readonly Allowed[]; readonly peers: readonly string[] }
  | {
      readonly op: 'cluster-peer';
      readonly incarnation: string;
      readonly isUp: boolean;
      readonly ended?: string | undefined;
    }
  | { readonly op: 'cluster-exit'; readonly id: string; readonly life: number }
  | { readonly op: 'cluster-allow'; readonly entry: Allowed }
  | { readonly op: 'cluster-connection' }
  /** The reply lists an `UnflushedLink` for each link with unacknowledged frames. */
  | { readonly op: 'cluster-flushed' };

/** The node at the other end of a link, and the number of tells that have not been sent to it. */
export type UnflushedLink = readonly [node: string, tells: number];

const TICK_MAX = 100;
/** The keep-alives of a main node's unused links slow down so that they cost as much as this many links. */
const FULL_RATE_PEERS = 4;

export class ClusterNode implements NodeNetwork, RemoteNodes {
  readonly process: string;
  readonly table: NodeTable;
  readonly allowed = new AllowList();
  readonly peers: Set<string>;
  snapshots: SnapshotMembers | undefined = undefined;
  channel!: Channel<LocalMessage>;
  topics!: ClusterTopics;
  /** Lists a definition on all nodes. Workers ask the main node, which replaces this function. */
  onAllow: (entry: Allowed) => Promise<unknown> = (entry) => this.channel.call(0, { op: 'cluster-allow', entry });
  private readonly setup: NodeSetup;
  readonly bus: Bus;
  private kernel!: Kernel;
  private linkSetup!: LinkSetup;
  private readonly links = new Map<number, Link>();
  private lastLink: Link | undefined = undefined;
  private unflushed: Link[] = [];
  private isFlushScheduled = false;
  /** The clock reading for the asks of the current batch, or 0. */
  private now = 0;
  private nextEpoch: number;

  constructor(setup: NodeSetup, life: number, bus: Bus) {
    this.setup = setup;
    this.bus = bus;
    this.process = setup.self.process;
    this.table = new NodeTable(setup.table);
    this.peers = new Set(setup.peers);
    this.nextEpoch = life * EPOCHS_PER_LIFE;
    for (const entry of setup.allowed) this.allowed.add(entry);
  }

  get featureLevel(): number {
    return Atomics.load(this.setup.featureLevel, 0);
  }

  over(local: Transport): Transport {
    return {
      send: (node, type, kind, target, sender, correlation, deadline, payload, extra) =>
        node < REMOTE_FIRST
          ? local.send(node, type, kind, target, sender, correlation, deadline, payload, extra)
          : this.send(node, type, kind, target, sender, correlation, deadline, payload, extra),
      flush: () => {
        local.flush();
        if (this.unflushed.length > 0) this.flush();
      },
      hasRoom: (node, target) =>
        node < REMOTE_FIRST ? local.hasRoom(node, target) : (this.findLink(node)?.hasRoom(target) ?? true),
      hasUnread: (node) => local.hasUnread?.(node) ?? true,
      hasInbound: (node) => local.hasInbound?.(node) ?? true,
      onRoom: (node, resume, target) => {
        const link = this.findLink(node);
        if (node < REMOTE_FIRST) local.onRoom(node, resume, target);
        else if (link === undefined || link.hasRoom(target)) this.kernel.host.turns.soon(resume);
        else link.onRoom(resume, target);
      },
      backlogOf: (node) => (node < REMOTE_FIRST ? local.backlogOf?.(node) : this.findLink(node)?.backlog),
    };
  }

  attach(kernel: Kernel): void {
    const { settings, self, segmentBytes } = this.setup;
    this.kernel = kernel;
    kernel.nodes.remote = this;
    const id = `${self.incarnation}.${kernel.index}`;
    const from = Buffer.from(id);
    const addresses = new Addresses(kernel, self, this.table, this.allowed);
    const members = new SnapshotMembers(kernel, this, addresses, self.incarnation);
    if (settings.snapshots) this.snapshots = members;
    const topics = new Set(this.setup.topics);
    const handshake = encodeRecord(settings.name, { node: addresses.encodeNode(kernel.index) });
    const interval = Math.min(TICK_MAX, settings.peerTimeout / 20);
    const timeoutTicks = Math.ceil(settings.peerTimeout / interval);
    const keepAliveTicks = Math.ceil(timeoutTicks / 5);
    this.linkSetup = {
      kernel,
      addresses,
      gate: new Gate(kernel, this.allowed, addresses, topics),
      options: {
        get segmentBytes() {
          return Atomics.load(segmentBytes, 0);
        },
        windowBytes: CREDIT_BYTES,
        retransmitTicks: 3,
        keepAliveTicks,
        timeoutTicks,
      },
      publish: (link, packet, isHandshake) =>
        this.bus.publish(link.id, encodePacket(from, packet, isHandshake ? handshake : undefined)),
      isPeer: (link) => this.peers.has(incarnationOf(link.id)),
      flushSoon: (link) => this.flushSoon(link),
    };
    this.channel = kernel.control.register<LocalMessage>({
      'cluster-sync': { fields: [], handle: (_, { allowed, peers }) => this.sync(allowed, peers) },
      'cluster-peer': {
        fields: [],
        handle: (_, { incarnation, isUp, ended }) => this.setPeer(incarnation, isUp, ended),
      },
      'cluster-exit': { fields: [], handle: (_, { id, life }) => this.onThreadExit(id, life) },
      'cluster-allow': { fields: [], handle: (_, { entry }) => this.onAllow(entry) },
      'cluster-connection': { fields: [], handle: () => this.bus.state },
      'cluster-flushed': { fields: [], handle: () => this.unflushedLinks() },
    });
    this.topics = new ClusterTopics(this, this.linkSetup, this.links, topics);
    kernel.use(ClusterTimers).every(interval, () => this.tick());
    this.bus.listen(kernel, id, (packet) => this.receive(packet));
  }

  nameOf(index: number): string | undefined {
    const node = this.table.at(index);
    return node && `${node.process}/${node.name}`;
  }

  processOf(index: number): string {
    return this.table.at(index)?.process ?? this.process;
  }

  definitionNamed(name: string): Allowed | undefined {
    return this.allowed.byName(name);
  }

  async allow(definition: AnyDefinition, name?: string): Promise<void> {
    await this.onAllow(allowedOf(definition, name));
  }

  /**
   * Records whether a process sends heartbeats. Only the nodes of such a process are reconnected.
   *
   * @param ended Set if the process is known to have ended. Its nodes are then down without waiting for a timeout.
   */
  setPeer(incarnation: string, isUp: boolean, ended?: string): void {
    const { kernel } = this;
    if (isUp) this.peers.add(incarnation);
    else this.peers.delete(incarnation);
    for (const index of this.table.indexesOf(incarnation)) {
      const link = this.links.get(index);
      if (isUp) {
        if (!kernel.isUp(index)) this.linkTo(index).reset('');
      } else if (link !== undefined && ended !== undefined && kernel.isUp(index)) link.end(ended);
      else if (ended !== undefined || kernel.nodes.mayComeUp(index))
        kernel.nodeDown(index, ended ?? 'its process sends no heartbeats', true);
    }
  }

  /** Ends the session with an incarnation of a thread whose process has announced its exit. */
  onThreadExit(id: string, life: number): void {
    this.links.get(this.table.indexOf(id) ?? -1)?.endIncarnation(life);
  }

  /** A heartbeat comes from a main node's thread and connection, so it can replace that node's keep-alives. */
  onHeartbeat(incarnation: string): void {
    const link = this.links.get(this.table.indexOf(`${incarnation}.0`) ?? -1);
    if (link !== undefined && this.peers.size > FULL_RATE_PEERS) confirmAlive(link.association);
  }

  /** Handles a packet from the bus. Never throws. */
  receive(bytes: Uint8Array): void {
    const { kernel, linkSetup } = this;
    if (kernel.nodes.isClosed) return;
    try {
      const { name } = this.setup.settings;
      const { from, packet, body } = decodePacket(name, bytes);
      const isHandshake = packet.segment === undefined && body.length > 0;
      if (isHandshake) linkSetup.addresses.decodeNode(decodeRecord(name, body)['node']);
      const index = from === this.lastLink?.id ? this.lastLink.index : this.table.indexOf(from);
      if (index !== undefined) this.linkTo(index).receive(packet);
    } catch (error) {
      kernel.refusals.add('a packet', { err: error });
    }
  }

  /** Advances the time of all links, and forgets those to processes that are gone. */
  tick(): void {
    const { kernel, setup, peers } = this;
    const hasHeartbeats = kernel.index === 0 && setup.settings.evictAfter <= 2 * setup.settings.peerTimeout;
    const slowdown = hasHeartbeats ? peers.size / FULL_RATE_PEERS : 1;
    for (const [index, link] of this.links) {
      if (link.association.status !== 'down' || this.linkSetup.isPeer(link))
        tick(link.association, link, link.id.endsWith('.0') ? slowdown : 1);
      else if (link.inbox.isEmpty && ++link.goneTicks > this.linkSetup.options.timeoutTicks) {
        this.nextEpoch = Math.max(this.nextEpoch, link.association.epoch + 1);
        this.links.delete(index);
        this.lastLink = undefined;
      }
    }
  }

  private readonly send: Transport['send'] = (node, type, kind, target, sender, correlation, deadline, given, more) => {
    const { kernel, linkSetup } = this;
    // A tell without a target is a control message on the data lane.
    const isControl = type === FrameType.Control || (target === 0 && type === FrameType.Tell);
    const payload = isControl ? linkSetup.gate.outbound(node, given as Fields) : given;
    if (isControl && payload === undefined) return true;
    const link = this.findLink(node) ?? (kernel.isUp(node) ? this.linkTo(node) : undefined);
    if (link === undefined || link.association.status === 'down' || kernel.nodes.isClosed) {
      kernel.departures.undelivered(kernel.index, node, type, kind, target, sender, correlation, payload);
      return true;
    }
    // A `down` signal must follow the actor's published payloads too.
    if (!link.isDirect && (isControl ? type === FrameType.Tell && (given as Fields)['op'] === 'down' : target !== 0))
      this.topics.beforeFirstMessage(link);
    const timeLeft = deadline === 0 ? 0 : timeLeftAt((this.now ||= kernel.host.clock.now()), deadline);
    const extra = more === undefined ? undefined : linkSetup.addresses.encodeExtra(more);
    link.write({ type, kind, target, sender, correlation, timeLeft, payload, extra }, deadline);
    return link.hasRoom(target);
  };

  private unflushedLinks(): UnflushedLink[] {
    const links = [...this.links.values()].filter(({ isFlushed }) => !isFlushed);
    return links.map(({ index, backlog }) => [this.kernel.nodeName(index), backlog.countTells()]);
  }

  private flushSoon(link: Link): void {
    this.unflushed.push(link);
    if (this.isFlushScheduled) return;
    this.isFlushScheduled = true;
    this.kernel.host.turns.soon(this.scheduledFlush);
  }

  private readonly scheduledFlush = (): void => {
    this.isFlushScheduled = false;
    this.flush();
  };

  private flush(): void {
    this.now = 0;
    for (let link = this.unflushed.pop(); link !== undefined; link = this.unflushed.pop()) link.flush();
  }

  private sync(allowed: readonly Allowed[], peers: readonly string[]): void {
    for (const entry of allowed) this.allowed.add(entry);
    const current = new Set(peers);
    for (const peer of this.peers.symmetricDifference(current)) this.setPeer(peer, current.has(peer));
  }

  private findLink(index: number): Link | undefined {
    if (this.lastLink?.index !== index) this.lastLink = this.links.get(index);
    return this.lastLink;
  }

  private linkTo(index: number): Link {
    const known = this.findLink(index);
    if (known !== undefined) return known;
    const link = new Link(this.linkSetup, index, this.table.at(index)?.id as string, this.nextEpoch);
    this.links.set(index, link);
    return link;
  }
}
