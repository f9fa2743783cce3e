/**
 * Frames between nodes over rings in shared memory: two lanes for each ordered pair of nodes, made at first use.
 *
 * The data lane carries tells and asks; replies and control have a lane of their own, so that neither waits behind a full
 * mailbox; and no message overtakes what was published there before it, such as a link to the actor that it ends. The port of
 * a pair of nodes carries two things only: the memory of a ring that was made, and wake-ups.
 *
 * When a node ends, the other side of each of its rings settles the account. What it had published is still handled, before
 * anything of its next life. What it wrote and did not publish, or did not read, is lost and counted; but a lane into a node
 * that redelivers waits for its next life.
 */

import { MessageChannel, MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import {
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
import { Decoder, share } from '@troupe/codec';
import { InboundLane } from './inbound-lane.ts';
import { type LaneSetup, OutboundLane, type RingMade } from './outbound-lane.ts';
import { Doorbell, FlushQueue, PortReceiver, Pump, RedeliveringReader, type RingMemory, TAKEN } from './ring/index.ts';
import { checkRingMade } from './ring-made.ts';
import type { Heirloom, RingReports } from './ring-registry.ts';
import { soon } from './soon.ts';

/** Another node, as long as one life of its thread lasts. */
interface Peer {
  readonly node: number;
  readonly port: MessagePort;
  readonly lanes: readonly [data: OutboundLane, reply: OutboundLane];
  readonly inbound: InboundLane[];
  /** Lanes of which it has made its ring: one each. */
  readonly made: Set<Lane>;
  /** Rings that are read once those of an earlier life have been. */
  readonly early: RingMade[];
}

interface RingTransportOptions {
  readonly index: number;
  /** The doorbells of all nodes. */
  readonly doorbells: SharedArrayBuffer;
  readonly cores: number;
  /** Bytes of a ring, a power of two. */
  readonly ringBytes: number;
  /** What each node gets again after a restart. */
  readonly redelivery: readonly Redelivery[];
  /** This node's life, among its lives. */
  readonly life: number;
  /** Whether messages whose handlers awaited something may have ended the last one. */
  readonly blamesWaiting?: boolean;
  /** Main's ears; main itself needs none. */
  readonly reports?: RingReports;
}

/** Frames of a dead node handled at once. */
const LEGACY_FRAMES = 4_096;
const NO_WAY = -1;

export class RingTransport implements Transport {
  declare private readonly options: RingTransportOptions;
  private readonly peers: (Peer | undefined)[] = [];
  /** Data lanes into nodes that are being restarted, and redeliver. */
  private readonly waiting = new Map<number, OutboundLane>();
  /** Rings of nodes that have ended which are not read to their end: mailboxes here had no room. */
  private readonly legacies = new Map<number, InboundLane[]>();
  /** Rings of earlier lives of this node which their writers have offered to this one: one for each that lived when it began. */
  private readonly offered = new Set<string>();
  private readonly doorbells: Doorbell[] = [];
  declare private readonly pump: Pump;
  /** A turn of the dispatcher ends with a flush, and one of the pump begins with it; whatever else writes needs one of its own. */
  private readonly flushes = new FlushQueue((flush) => {
    if (!this.kernel.dispatcher.isServing && !this.pump.flushesSoon) soon(flush);
  });
  private kernel!: Kernel;
  private rings = 0;
  /** Of a peer, and of the last frame, by node and lane: the next mostly takes it too, and to find it takes a tenth of a send. */
  private lastWay = NO_WAY;
  private lastLane: OutboundLane | undefined = undefined;
  /** Frames have arrived since the last one was written. */
  private hasHeard = false;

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
          this.hasHeard = true;
          this.kernel.dispatcher.expectRun(now);
        },
        arrived: () => this.kernel.dispatcher.runNow(),
        flush: () => this.flushes.flush(),
        isYielding: () => this.kernel.dispatcher.isYielding,
      },
      { cores: options.cores },
    );
  }

  /** Before the first frame. */
  start(kernel: Kernel): void {
    this.kernel = kernel;
    this.pump.start();
  }

  /** Now and then: see `Pump.lookAgain`. */
  lookAgain(): void {
    this.pump.lookAgain();
  }

  /** Publishes what the turn that ends has written. */
  flush(): void {
    this.flushes.flush();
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
    const lane = way === this.lastWay ? this.lastLane : this.findLane(node, type);
    if (lane === undefined) {
      this.kernel.departures.undelivered(this.options.index, node, type, kind, target, sender, correlation, payload);
      return true;
    }
    const hasRoom = lane.send(type, kind, target, sender, correlation, deadline, payload, extra);
    if (this.hasHeard) this.hurry(type, sender);
    if (type === FrameType.Ask) this.pump.expectAnswer();
    return hasRoom;
  }

  /**
   * A program that has had answers asks again: the first of these asks travels while it makes the others, so that both threads work.
   * Nothing of an actor's does: whoever has its answer would find the handler not counted as ended yet.
   */
  private hurry(type: FrameType, sender: number): void {
    this.hasHeard = false;
    if (type === FrameType.Ask && sender === 0) this.flushes.flush();
  }

  hasRoom(node: number): boolean {
    return this.dataLane(node)?.hasRoom ?? true;
  }

  onRoom(node: number, resume: () => void): void {
    const lane = this.dataLane(node);
    if (lane === undefined || lane.hasRoom) soon(resume);
    else lane.onRoom(resume);
  }

  /** A life of another node begins. */
  connect(node: number, port: MessagePort, life: number): void {
    const data = this.waiting.get(node);
    this.waiting.delete(node);
    const lanes = [data ?? this.newLane(node, DATA, port, life), this.newLane(node, REPLY, port, life)] as const;
    const peer: Peer = { node, port, lanes, inbound: [], made: new Set(), early: [] };
    this.setPeer(node, peer);
    lanes[DATA].ahead = lanes[REPLY];
    this.doorbell(node).wake = () => port.postMessage(0);
    port.on('message', (message: unknown) => {
      if (typeof message === 'object' && message !== null) this.accept(peer, message);
      else this.pump.wake();
    });
    port.unref();
    data?.attach(port, life);
  }

  /**
   * A life of another node has ended; `isFinal`: there will be no other.
   *
   * @returns how many messages were lost on their way there or from there
   */
  disconnect(node: number, isFinal: boolean): number {
    const lost = this.endPeer(node, isFinal);
    const waiting = this.waiting.get(node);
    if (isFinal && waiting !== undefined) {
      this.waiting.delete(node);
      this.giveUp(waiting);
    }
    // It may have ended between two steps: "this node is awake now" was said, and the wake-up not sent.
    this.pump.wake();
    return lost;
  }

  /** Rings of nodes that have ended, which an earlier life of this node had not read to the end. */
  inherit(heirlooms: readonly Heirloom[]): void {
    for (const { id, from, memory } of heirlooms) {
      // Its writer ended before it could tell main.
      if (this.offered.has(id)) continue;
      // What went out of band is gone with its writer.
      const { port1, port2 } = new MessageChannel();
      port1.close();
      const made: RingMade = { id, lane: DATA, memory, outOfBand: port2, survives: { asksSince: undefined } };
      const lost = this.bequeath(from, [this.inbound(from, made)]);
      if (lost > 0) this.kernel.deadLetters.count('lost-with-node', lost);
    }
  }

  /**
   * What is in a ring that nobody will read goes to the dead letters, to be read and replayed. Not the asks: they have failed
   * with their node, and where another node wrote them, their numbers are those of other asks here.
   */
  giveUpRing(from: number, node: number, memory: RingMemory, outOfBand?: MessagePort): void {
    const { kernel } = this;
    const reader = new RedeliveringReader(memory, new Decoder({ references: kernel.refs }), {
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
        if (type === FrameType.Ask) return;
        // What moved a buffer, or came from a node that has ended too: nobody has kept it.
        if (reason === 'out-of-band') kernel.deadLetters.count('lost-with-node', 1);
        else kernel.arrivals.refused(node, type, kind, target, correlation, reason, error);
      },
    });
    outOfBand?.close();
  }

  /** Nothing waits to be written, and nothing that has arrived waits to be read. */
  get isQuiet(): boolean {
    if (this.legacies.size > 0) return false;
    for (const lane of this.waiting.values()) if (!lane.isQuiet) return false;
    return this.peers.every(
      (peer) =>
        peer === undefined ||
        (peer.early.length === 0 &&
          peer.lanes.every((lane) => lane.isQuiet) &&
          peer.inbound.every(({ reader }) => !reader.isReady)),
    );
  }

  /** Frames written to the nodes that are up: a number to compare with an earlier one. */
  get written(): number {
    let frames = 0;
    for (const peer of this.peers) for (const lane of peer?.lanes ?? []) frames += lane.written;
    return frames;
  }

  /** @returns how many messages of nodes that have ended nobody has read, and now nobody will */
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
    for (const inbounds of this.legacies.values()) {
      for (const inbound of inbounds) {
        unread += inbound.unread;
        inbound.close();
      }
    }
    this.waiting.clear();
    this.legacies.clear();
    for (let node = 0; node < this.peers.length; node++) this.setPeer(node, undefined);
    return unread;
  }

  private setPeer(node: number, peer: Peer | undefined): void {
    this.peers[node] = peer;
    this.lastWay = NO_WAY;
    this.lastLane = undefined;
  }

  private doorbell(node: number): Doorbell {
    return (this.doorbells[node] ??= new Doorbell(this.options.doorbells, node, () => {}));
  }

  private newLane(node: number, lane: Lane, port: MessagePort, life: number): OutboundLane {
    const { kernel, pump, flushes } = this;
    const { index, life: own, ringBytes, reports } = this.options;
    const setup: LaneSetup = {
      kernel,
      pump,
      flushes,
      doorbell: this.doorbell(node),
      ringBytes,
      nextRingId: () => `${index}/${own}/${this.rings++}`,
      reports,
    };
    const redelivers = lane === DATA && (this.options.redelivery[node] ?? 'none') !== 'none';
    return new OutboundLane(setup, node, lane, redelivers, port, life);
  }

  private dataLane(node: number): OutboundLane | undefined {
    return 2 * node + DATA === this.lastWay ? this.lastLane : this.findLane(node, FrameType.Tell);
  }

  private findLane(node: number, type: FrameType): OutboundLane | undefined {
    const lane = this.peers[node]?.lanes[laneOf(type)];
    // An ask fails with its node rather than wait for the next.
    if (lane === undefined) return type === FrameType.Tell ? this.waiting.get(node) : undefined;
    this.lastWay = 2 * node + laneOf(type);
    this.lastLane = lane;
    return lane;
  }

  /** A ring that it has made. */
  private accept(peer: Peer, message: object): void {
    if (this.peers[peer.node] !== peer) return;
    let made: RingMade;
    try {
      made = checkRingMade(peer.node, message);
    } catch (error) {
      return this.refuse(peer.node, message, error);
    }
    if (peer.made.has(made.lane)) return this.refuse(peer.node, made, 'it has one of this lane already');
    peer.made.add(made.lane);
    if (made.survives !== undefined) this.offered.add(made.id);
    if (made.lane === DATA && this.legacies.has(peer.node)) peer.early.push(made);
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
      this.refuse(node, made, error);
      return undefined;
    }
  }

  private refuse(node: number, { outOfBand }: { readonly outOfBand?: unknown }, why: unknown): void {
    this.kernel.refusals.add('a ring', { from: this.kernel.nodeName(node), why });
    if (outOfBand instanceof MessagePort) outOfBand.close();
  }

  private endPeer(node: number, isFinal: boolean): number {
    const peer = this.peers[node];
    if (peer === undefined) return 0;
    // The rings that it made last are still in the port.
    for (let left = receiveMessageOnPort(peer.port); left !== undefined; left = receiveMessageOnPort(peer.port))
      if (typeof left.message === 'object' && left.message !== null) this.accept(peer, left.message);
    this.setPeer(node, undefined);
    this.doorbell(node).wake = () => {};
    for (const { reader } of peer.inbound) this.pump.remove(reader);
    let lost = this.bequeath(node, [...peer.inbound, ...peer.early.map((made) => this.inbound(node, made))]);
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

  /** Reads to the end what a node that has ended had published. @returns what it wrote and had not published */
  private bequeath(node: number, inbounds: readonly (InboundLane | undefined)[]): number {
    const legacy = this.legacies.get(node) ?? [];
    for (const inbound of inbounds) {
      if (inbound === undefined) continue;
      inbound.isLegacy = true;
      inbound.reader.stayBehind(undefined);
      // What kernels say is read at once, whatever holds up the messages: its next life would be taken for who has said it.
      if (inbound.made.lane === REPLY) legacy.unshift(inbound);
      else legacy.push(inbound);
    }
    if (legacy.length === 0) return 0;
    this.legacies.set(node, legacy);
    return this.readLegacy(node, legacy);
  }

  private readLegacy(node: number, legacy: InboundLane[]): number {
    let lost = 0;
    for (let inbound = legacy[0]; inbound !== undefined; inbound = legacy[0]) {
      const { reader, sink } = inbound;
      inbound.onResume = () => {
        reader.resume();
        this.goOn(node, legacy);
      };
      while (reader.isReady) reader.drain(LEGACY_FRAMES, sink);
      // A mailbox here has no room. No answer waits behind it: those have a lane of their own.
      if (reader.isBlocked) return lost;
      lost += inbound.writeOff();
      this.settle(inbound);
      legacy.shift();
    }
    this.legacies.delete(node);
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

  private goOn(node: number, legacy: InboundLane[]): void {
    if (this.legacies.get(node) !== legacy) return;
    const lost = this.readLegacy(node, legacy);
    if (lost > 0) this.kernel.deadLetters.count('lost-with-node', lost);
  }

  /** The node will not be restarted. */
  private giveUp(lane: OutboundLane): void {
    const ring = lane.takeBack();
    if (ring !== undefined) this.giveUpRing(this.options.index, lane.node, ring.memory, ring.outOfBand);
    lane.close();
  }
}
