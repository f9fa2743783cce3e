/**
 * Carries frames between nodes over rings in shared memory. Each ordered pair of nodes has two lanes, created on first
 * use.
 *
 * The data lane carries tells and asks. The reply lane carries replies and control messages, so that they never wait
 * behind a full mailbox. A message never overtakes a frame published earlier on the reply lane, such as a link to the
 * actor that the message crashes. The port between two nodes carries only ring announcements and wake-ups.
 *
 * When a node dies, the other end of each ring accounts for its messages. Frames that the node published are still
 * handled, before any from its next incarnation. Frames that it did not publish or did not read are counted as lost,
 * except that a lane with redelivery waits for the next incarnation.
 */

// Imported because the fake timers of test runners replace the global.
import { setImmediate } from 'node:timers';
import { MessageChannel, MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import {
  type Backlog,
  DATA,
  FrameType,
  type Kernel,
  type Lane,
  laneOf,
  type Milliseconds,
  REPLY,
  type Redelivery,
  type Transport,
} from '@troupe/actors';
import { NEWS, NO_ACTOR } from '@troupe/actors/internal';
import { Decoder, share } from '@troupe/codec';
import { Doorbell, FlushQueue, PortReceiver, Pump, RedeliveringReader, type RingMemory, TAKEN } from '../ring/index.ts';
import { soon } from '../runtime/soon.ts';
import { CompactRefs } from './compact-refs.ts';
import { InboundLane } from './inbound-lane.ts';
import { type LaneSetup, OutboundLane, type RingMade } from './outbound-lane.ts';
import { checkRingMade } from './ring-made.ts';
import type { OrphanedRing, RingReports } from './ring-registry.ts';
import { defaultRingBytes } from './ring-size.ts';

/** The connection to one incarnation of another node. */
interface Peer {
  readonly node: number;
  readonly port: MessagePort;
  readonly lanes: readonly [data: OutboundLane, reply: OutboundLane];
  readonly inbound: InboundLane[];
  /** The lanes for which the peer has announced a ring. Each may have only one. */
  readonly made: Set<Lane>;
  /** Rings that must wait until those of the peer's previous incarnation have been read. */
  readonly early: RingMade[];
}

interface RingTransportOptions {
  readonly index: number;
  /** The doorbells of all nodes. */
  readonly doorbells: SharedArrayBuffer;
  readonly cores: number;
  /** The size of each ring in bytes, a power of two. By default it depends on the number of nodes. */
  readonly ringBytes: number | undefined;
  /** The `redeliver` option of each node. */
  readonly redelivery: readonly Redelivery[];
  /** This node's incarnation number. */
  readonly life: number;
  /** Whether handlers that were awaiting are suspected of the previous incarnation's crash. */
  readonly blamesWaiting?: boolean;
  /** Sends ring notices to the main node. Not set on the main node itself. */
  readonly reports?: RingReports;
}

/** The batch size for reading a dead node's frames. */
const DEAD_LANE_FRAMES = 4_096;
const NO_LANE = -1;
/** Messages are published one by one, up to this many in each period. Further messages are batched. */
const UNBATCHED_MESSAGES = 1_024;
const UNBATCHED_PERIOD: Milliseconds = 250;

export class RingTransport implements Transport {
  declare private readonly options: RingTransportOptions;
  private readonly peers: (Peer | undefined)[] = [];
  /** Redelivering data lanes whose reader is restarting. */
  private readonly waiting = new Map<number, OutboundLane>();
  /** Rings from dead nodes that still hold frames because mailboxes here were full. */
  private readonly deadLanes = new Map<number, InboundLane[]>();
  /** The ids of the inherited rings that living writers have offered to this incarnation, at most one per writer. */
  private readonly offered = new Set<string>();
  private readonly doorbells: Doorbell[] = [];
  declare private readonly pump: Pump;
  /**
   * The dispatcher flushes at the end of its turn, and the pump at the start of its next. Other writes schedule a
   * flush.
   */
  private readonly flushes = new FlushQueue((flush) => {
    const { dispatcher, host } = this.kernel;
    if (dispatcher.isServing) return this.renewUnbatched(dispatcher.batchTime);
    if (!this.hasReceived) this.renewUnbatched(host.clock.now());
    if (!this.pump.flushesSoon) soon(flush);
  });
  private kernel!: Kernel;
  private deferred: { isDue: boolean } | undefined = undefined;
  private rings = 0;
  /** Caches the last lane used, keyed by node and lane kind. The next frame usually takes the same one. */
  private lastLaneKey = NO_LANE;
  private lastLane: OutboundLane | undefined = undefined;
  /** Whether frames have arrived since the last one was written. */
  private hasReceived = false;
  private unbatchedLeft = 0;
  private unbatchedUntil: Milliseconds = 0;

  constructor(options: RingTransportOptions) {
    this.options = options;
    this.pump = new Pump(
      this.doorbell(options.index),
      {
        microtask: soon,
        immediate: (task) => void setImmediate(task),
        outside: (task) => this.kernel.host.scope.outside(task),
        now: () => this.kernel.host.clock.now(),
        arriving: (now) => {
          this.hasReceived = true;
          this.kernel.dispatcher.expectRun(now);
        },
        arrived: () => this.kernel.dispatcher.runNow(),
        flush: () => this.flushes.flush(),
        isYielding: () => this.kernel.dispatcher.isYielding,
        hasOverrun: () => this.kernel.dispatcher.delaysProtocols,
      },
      { cores: options.cores },
    );
  }

  /** Must be called before the first frame is sent. */
  start(kernel: Kernel): void {
    this.kernel = kernel;
    this.pump.start();
  }

  /** See `Pump.recheck`. */
  recheck(): void {
    this.pump.recheck();
  }

  /** Publishes the frames written in the current turn. */
  flush(): void {
    this.flushes.flush();
    this.pump.interleave();
  }

  send(
    node: number,
    type: FrameType,
    kind: number,
    target: number,
    sender: number,
    correlation: number,
    deadline: Milliseconds,
    payload: unknown,
    extra: unknown,
  ): boolean {
    const way = 2 * node + laneOf(type);
    const lane = way === this.lastLaneKey ? this.lastLane : this.findLane(node, type);
    if (lane === undefined) {
      this.kernel.departures.undelivered(this.options.index, node, type, kind, target, sender, correlation, payload);
      return true;
    }
    const hasRoom = lane.send(type, kind, target, sender, correlation, deadline, payload, extra);
    if (this.unbatchedLeft > 0 || lane.doorbell.seemsAsleep) this.flushEarly(type, kind);
    if (type === FrameType.Ask) {
      // Even in a flood, the other thread can work on the program's first ask after replies.
      if (sender === 0 && this.hasReceived) this.flushes.flush();
      this.pump.expectAnswer();
    }
    this.hasReceived = false;
    return hasRoom;
  }

  /**
   * Publishes a message, so that the other thread works while the sender computes. Replies wait for the end of the
   * turn, because a caller could otherwise get one before its handler is counted as finished.
   */
  private flushEarly(type: FrameType, kind: number): void {
    if (laneOf(type) !== DATA && (type !== FrameType.Control || kind !== NEWS)) return;
    if (this.unbatchedLeft === 0) this.renewUnbatched(this.kernel.host.clock.now());
    if (this.unbatchedLeft === 0) return;
    this.unbatchedLeft--;
    if (this.deferred === undefined) this.flushes.flush();
    else this.deferred.isDue = true;
  }

  expectQuorum(): void {
    this.pump.expectQuorum();
  }

  deferEarlyFlush(): () => void {
    const deferred = (this.deferred = { isDue: false as boolean });
    return () => {
      if (deferred.isDue) this.flushes.flush();
      deferred.isDue = false;
    };
  }

  private renewUnbatched(now: Milliseconds): void {
    if (now < this.unbatchedUntil) return;
    this.unbatchedUntil = now + UNBATCHED_PERIOD;
    this.unbatchedLeft = UNBATCHED_MESSAGES;
  }

  hasRoom(node: number, target?: number): boolean {
    const lane = this.dataLane(node);
    return lane === undefined || lane.backlog.hasRoom(target);
  }

  hasUnread(node: number): boolean {
    this.flushes.flush();
    return this.dataLane(node)?.isQuiet === false;
  }

  hasInbound(node: number): boolean {
    const peer = this.peers[node];
    if (peer === undefined || this.deadLanes.has(node)) return true;
    // The ring is announced through the port, which this thread may read later than other rings.
    if (!peer.made.has(DATA) && this.readPort(peer)) soon(() => this.pump.wake());
    const lane = peer.inbound.find(({ made }) => made.lane === DATA);
    // Frames from before a restart of this node were counted as read, and are offered again.
    return lane !== undefined && (!lane.inFlight.isEmpty || lane.reader.isReady || lane.reader.isBlocked);
  }

  onRoom(node: number, resume: () => void, target?: number): void {
    if (this.hasRoom(node, target)) soon(resume);
    else this.backlogOf(node)?.onRoom(resume, target);
  }

  backlogOf(node: number): Backlog | undefined {
    return this.dataLane(node)?.backlog;
  }

  /** Connects a new incarnation of another node. */
  connect(node: number, port: MessagePort, life: number): void {
    const data = this.waiting.get(node);
    this.waiting.delete(node);
    const lanes = [data ?? this.newLane(node, DATA, port, life), this.newLane(node, REPLY, port, life)] as const;
    const peer: Peer = { node, port, lanes, inbound: [], made: new Set(), early: [] };
    this.setPeer(node, peer);
    lanes[DATA].ahead = lanes[REPLY];
    this.doorbell(node).wake = () => port.postMessage(0);
    // While the node was disconnected, ringing its doorbell marked it as awake and sent no wake-up.
    if (life > 1) port.postMessage(0);
    port.on('message', (message: unknown) => {
      if (typeof message === 'object' && message !== null) this.accept(peer, message);
      else this.pump.wake();
    });
    port.unref();
    data?.attach(port, life);
  }

  /**
   * Disconnects a dead incarnation of another node. `isFinal` means that the node will not restart.
   *
   * @returns The number of messages lost in either direction.
   */
  disconnect(node: number, isFinal: boolean): number {
    const lost = this.endPeer(node, isFinal);
    const waiting = this.waiting.get(node);
    if (isFinal && waiting !== undefined) {
      this.waiting.delete(node);
      this.giveUp(waiting);
    }
    // The node may have died after marking this node's doorbell as awake, but before sending the wake-up.
    this.pump.wake();
    return lost;
  }

  /** Takes over rings from dead writers that an earlier incarnation of this node had not finished reading. */
  inherit(orphanedRings: readonly OrphanedRing[]): void {
    for (const { id, from, memory } of orphanedRings) {
      // The writer offered this ring itself, but died before it could notify main.
      if (this.offered.has(id)) continue;
      // Out-of-band content was lost with the writer, so use a closed port.
      const { port1, port2 } = new MessageChannel();
      port1.close();
      const made: RingMade = { id, lane: DATA, memory, outOfBand: port2, survives: { asksSince: undefined } };
      const lost = this.adoptDeadLanes(from, [this.inbound(from, made)]);
      if (lost > 0) this.kernel.deadLetters.count('lost-with-node', lost);
    }
  }

  /**
   * Moves the tells in a ring that no node will read to the dead letters, where they can be inspected and replayed.
   * Asks are skipped: they have already failed, and another writer's correlation ids would match unrelated asks here.
   */
  giveUpRing(from: number, node: number, memory: RingMemory, outOfBand?: MessagePort): void {
    const { kernel } = this;
    const reader = new RedeliveringReader(memory, new Decoder({ references: kernel.use(CompactRefs) }), {
      writerDoorbell: this.doorbell(this.options.index),
      ...(outOfBand && { outOfBand: new PortReceiver(outOfBand) }),
    });
    reader.recover();
    reader.drain(Number.MAX_SAFE_INTEGER, {
      frame: (type, kind, target, sender, correlation, _deadline, payload) => {
        if (type === FrameType.Tell)
          kernel.departures.undelivered(from, node, type, kind, target, sender, correlation, share(payload));
        return TAKEN;
      },
      refused: (reason, type, kind, target, _sender, correlation, error) => {
        // The node's own control messages must not be handled here.
        if (type === FrameType.Ask || (target === NO_ACTOR && reason === 'payload')) return;
        // The content is gone if it transferred a buffer, or if its writer has died too.
        if (reason === 'out-of-band') kernel.deadLetters.count('lost-with-node', 1);
        else kernel.arrivals.refused(node, type, kind, target, correlation, reason, error);
      },
    });
    outOfBand?.close();
  }

  /** Whether no frames are waiting to be written or read. */
  get isQuiet(): boolean {
    if (this.deadLanes.size > 0) return false;
    for (const lane of this.waiting.values()) if (!lane.isQuiet) return false;
    return this.peers.every(
      (peer) =>
        peer === undefined ||
        (peer.early.length === 0 &&
          peer.lanes.every((lane) => lane.isQuiet) &&
          peer.inbound.every(({ reader }) => !reader.isReady)),
    );
  }

  /** Closes all lanes. @returns the number of messages from dead nodes that were never read. */
  close(): number {
    this.flush();
    this.pump.stop();
    let unread = 0;
    for (const peer of this.peers) {
      if (peer === undefined) continue;
      for (const inbound of peer.inbound) inbound.close();
      for (const { outOfBand } of peer.early) outOfBand.close();
      for (const lane of peer.lanes) lane.release();
      peer.port.close();
    }
    for (const lane of this.waiting.values()) lane.release();
    for (const inbounds of this.deadLanes.values()) {
      for (const inbound of inbounds) {
        unread += inbound.unread;
        inbound.close();
      }
    }
    this.waiting.clear();
    this.deadLanes.clear();
    for (let node = 0; node < this.peers.length; node++) this.setPeer(node, undefined);
    return unread;
  }

  private setPeer(node: number, peer: Peer | undefined): void {
    this.peers[node] = peer;
    this.lastLaneKey = NO_LANE;
    this.lastLane = undefined;
  }

  private doorbell(node: number): Doorbell {
    return (this.doorbells[node] ??= new Doorbell(this.options.doorbells, node, () => {}));
  }

  private newLane(node: number, lane: Lane, port: MessagePort, life: number): OutboundLane {
    const { kernel, pump, flushes } = this;
    const { index, life: own, ringBytes, reports } = this.options;
    const redelivers = lane === DATA && (this.options.redelivery[node] ?? 'none') !== 'none';
    const setup: LaneSetup = {
      kernel,
      pump,
      flushes,
      doorbell: this.doorbell(node),
      ringBytes: () => ringBytes ?? defaultRingBytes(kernel, node, redelivers),
      nextRingId: () => `${index}/${own}/${this.rings++}`,
      reports,
    };
    return new OutboundLane(setup, node, lane, redelivers, port, life);
  }

  private dataLane(node: number): OutboundLane | undefined {
    return 2 * node + DATA === this.lastLaneKey ? this.lastLane : this.findLane(node, FrameType.Tell);
  }

  private findLane(node: number, type: FrameType): OutboundLane | undefined {
    const lane = this.peers[node]?.lanes[laneOf(type)];
    // Only tells wait for a restarting node. Asks fail instead.
    if (lane === undefined) return type === FrameType.Tell ? this.waiting.get(node) : undefined;
    this.lastLaneKey = 2 * node + laneOf(type);
    this.lastLane = lane;
    return lane;
  }

  /** Handles the announcements that wait in a peer's port. @returns whether there was a wake-up among them */
  private readPort(peer: Peer): boolean {
    let isWoken = false;
    for (let left = receiveMessageOnPort(peer.port); left !== undefined; left = receiveMessageOnPort(peer.port)) {
      if (typeof left.message === 'object' && left.message !== null) this.accept(peer, left.message);
      else isWoken = true;
    }
    return isWoken;
  }

  /** Handles a ring announcement from a peer. */
  private accept(peer: Peer, message: object): void {
    if (this.peers[peer.node] !== peer) return;
    let made: RingMade;
    try {
      made = checkRingMade(peer.node, message);
    } catch (error) {
      return this.reject(peer.node, message, error);
    }
    if (peer.made.has(made.lane))
      return this.reject(peer.node, made, 'the node already announced a ring for this lane');
    peer.made.add(made.lane);
    if (made.survives !== undefined) this.offered.add(made.id);
    if (made.lane === DATA && this.deadLanes.has(peer.node)) peer.early.push(made);
    else this.read(peer, made);
  }

  private read(peer: Peer, made: RingMade): void {
    const inbound = this.inbound(peer.node, made);
    if (inbound === undefined) return;
    inbound.onResume = () => this.pump.resume(inbound.reader);
    peer.inbound.push(inbound);
    const readerOf = (lane: Lane) => peer.inbound.find(({ made }) => made.lane === lane)?.reader;
    readerOf(DATA)?.stayBehind(readerOf(REPLY));
    this.pump.add(inbound.reader, inbound.sink);
  }

  private inbound(node: number, made: RingMade): InboundLane | undefined {
    const { index, redelivery, blamesWaiting } = this.options;
    const option = redelivery[index] ?? 'none';
    try {
      return new InboundLane(this.kernel, node, made, this.doorbell(node), option, blamesWaiting);
    } catch (error) {
      this.reject(node, made, error);
      return undefined;
    }
  }

  private reject(node: number, { outOfBand }: { readonly outOfBand?: unknown }, why: unknown): void {
    this.kernel.refusals.add('a ring', { from: this.kernel.nodeName(node), why });
    if (outOfBand instanceof MessagePort) outOfBand.close();
  }

  private endPeer(node: number, isFinal: boolean): number {
    const peer = this.peers[node];
    if (peer === undefined) return 0;
    // The peer's last ring announcements may still be in the port.
    this.readPort(peer);
    this.setPeer(node, undefined);
    this.doorbell(node).wake = () => {};
    for (const { reader } of peer.inbound) this.pump.remove(reader);
    let lost = this.adoptDeadLanes(node, [...peer.inbound, ...peer.early.map((made) => this.inbound(node, made))]);
    for (const lane of peer.lanes) {
      if (!lane.redelivers) lost += lane.close();
      else if (isFinal) this.giveUp(lane);
      else {
        lane.detach();
        this.waiting.set(node, lane);
      }
    }
    peer.port.close();
    return lost;
  }

  /** Reads all that a dead node published. @returns the number of messages it wrote but never published. */
  private adoptDeadLanes(node: number, inbounds: readonly (InboundLane | undefined)[]): number {
    const legacy = this.deadLanes.get(node) ?? [];
    for (const inbound of inbounds) {
      if (inbound === undefined) continue;
      inbound.isWriterDead = true;
      inbound.reader.stayBehind(undefined);
      // Read the reply lane first, even if messages are blocked. Later, its frames would be attributed to the next
      // incarnation.
      if (inbound.made.lane === REPLY) legacy.unshift(inbound);
      else legacy.push(inbound);
    }
    if (legacy.length === 0) return 0;
    this.deadLanes.set(node, legacy);
    return this.readDeadLanes(node, legacy);
  }

  private readDeadLanes(node: number, legacy: InboundLane[]): number {
    let lost = 0;
    for (let inbound = legacy[0]; inbound !== undefined; inbound = legacy[0]) {
      const { reader, sink } = inbound;
      inbound.onResume = () => {
        reader.resume();
        this.resumeDeadLanes(node, legacy);
      };
      while (reader.isReady) reader.drain(DEAD_LANE_FRAMES, sink);
      // A mailbox here is full. No reply waits behind it, because replies have their own lane.
      if (reader.isBlocked) return lost;
      lost += inbound.writeOff();
      this.settle(inbound);
      legacy.shift();
    }
    this.deadLanes.delete(node);
    const peer = this.peers[node];
    for (const made of peer?.early.splice(0) ?? []) this.read(peer as Peer, made);
    return lost;
  }

  private settle(inbound: InboundLane): void {
    inbound.close();
    const { reports } = this.options;
    const { id, lane } = inbound.made;
    if (lane === DATA && reports !== undefined) inbound.whenNoneHeld(() => reports.settled(id));
  }

  private resumeDeadLanes(node: number, legacy: InboundLane[]): void {
    if (this.deadLanes.get(node) !== legacy) return;
    const lost = this.readDeadLanes(node, legacy);
    if (lost > 0) this.kernel.deadLetters.count('lost-with-node', lost);
  }

  /** Moves a lane's messages to the dead letters, because its reader will not restart. */
  private giveUp(lane: OutboundLane): void {
    const ring = lane.takeBack();
    if (ring !== undefined) this.giveUpRing(this.options.index, lane.node, ring.memory, ring.outOfBand);
    lane.close();
  }
}
