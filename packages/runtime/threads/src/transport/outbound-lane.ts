/**
 * One lane to another node. Its ring is created on first use. When the ring is full or the target is paused, frames are
 * validated, copied and kept in a backlog.
 *
 * A lane into a node with redelivery outlives that node's thread. It keeps accepting frames while the node restarts,
 * and the next incarnation gets the same memory.
 */

import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { Backlog, DATA, type FrameType, type Kernel, type Lane, type Milliseconds } from '@troupe/actors';
import { Encoder } from '@troupe/codec';
import {
  createRingMemory,
  type Doorbell,
  type FlushQueue,
  frameExcluder,
  InFlight,
  PortSender,
  type Pump,
  type RingMemory,
  RingWriter,
  readLedger,
  SENT,
} from '../ring/index.ts';
import { CompactRefs } from './compact-refs.ts';
import type { RingReports } from './ring-registry.ts';

/**
 * The message that a writer sends to announce a new ring, or to offer an existing one to the reader's next incarnation.
 */
export interface RingMade {
  readonly lane: Lane;
  readonly memory: RingMemory;
  readonly outOfBand: MessagePort;
  /** The id under which the main node tracks the ring. */
  readonly id: string;
  /**
   * Set for a ring inherited from an earlier incarnation. Asks with a correlation id below `asksSince` have already
   * failed. If `asksSince` is `undefined`, all asks have.
   */
  readonly survives: { readonly asksSince: number | undefined } | undefined;
}

export interface LaneSetup {
  readonly kernel: Kernel;
  readonly pump: Pump;
  readonly flushes: FlushQueue;
  readonly doorbell: Doorbell;
  readonly ringBytes: () => number;
  /** Returns an id that is unique across all nodes. */
  readonly nextRingId: () => string;
  readonly reports: RingReports | undefined;
}

export class OutboundLane {
  declare readonly node: number;
  declare readonly lane: Lane;
  declare readonly doorbell: Doorbell;
  /** Whether the ring's memory outlives the reader's thread. */
  declare readonly redelivers: boolean;
  /** The lane whose earlier frames are read before this lane's. Its ring must be announced first. */
  ahead: OutboundLane | undefined = undefined;
  declare private readonly setup: LaneSetup;
  private writer: RingWriter | undefined = undefined;
  private memory: RingMemory | undefined = undefined;
  private outOfBand: MessagePort | undefined = undefined;
  /** The port to the node's current incarnation. */
  declare private port: MessagePort | undefined;
  declare private life: number;
  private id = '';
  declare readonly backlog: Backlog;
  private exclude: (() => void) | undefined = undefined;
  private inFlight: InFlight | undefined = undefined;
  private isClosed = false;

  constructor(setup: LaneSetup, node: number, lane: Lane, redelivers: boolean, port: MessagePort, life: number) {
    this.setup = setup;
    this.node = node;
    this.lane = lane;
    this.doorbell = setup.doorbell;
    this.redelivers = redelivers;
    this.port = port;
    this.life = life;
    this.backlog = new Backlog(setup.kernel, node, lane === DATA, this.drain);
  }

  /**
   * @returns Whether the ring had capacity. If not, the frame is in the backlog and the sender should wait.
   * @throws TROUPE_NODE_BUSY on the reply lane if its backlog is full.
   */
  send(
    type: FrameType,
    kind: number,
    target: number,
    sender: number,
    correlation: number,
    deadline: Milliseconds,
    payload: unknown,
    extra: unknown,
  ): boolean {
    if (this.backlog.hasRoom(target)) {
      const writer = this.writer ?? this.open();
      if (writer.write(type, kind, target, sender, correlation, deadline, payload, extra) === SENT)
        return this.onWritten(target);
      this.setup.pump.awaitRoom(writer, this.drain);
    }
    this.inFlight?.setBacklog(true);
    this.backlog.add(type, kind, target, sender, correlation, deadline, payload, extra);
    return false;
  }

  /** Whether the backlog is empty and the ring has no unread frames. */
  get isQuiet(): boolean {
    return this.backlog.isQuiet && (this.memory === undefined || readLedger(this.memory).unread === 0);
  }

  /** Called when the reader's thread exits. The lane waits for the next incarnation. */
  detach(): void {
    this.writer?.flush();
    this.outOfBand?.close();
    this.outOfBand = undefined;
    this.port = undefined;
    this.ahead = undefined;
  }

  /** Hands the ring and its contents to the reader's next incarnation. */
  attach(port: MessagePort, life: number): void {
    this.port = port;
    this.life = life;
    if (this.writer === undefined) return;
    const theirs = this.makeOutOfBand();
    this.writer.repostOutOfBand(new PortSender(this.outOfBand as MessagePort));
    this.announce(theirs, { asksSince: this.setup.kernel.departures.correlationNext });
  }

  /**
   * Closes the lane after its reader's thread has exited.
   *
   * @returns The number of unread messages in the ring.
   */
  close(): number {
    this.isClosed = true;
    const unread = this.memory === undefined || this.lane !== DATA ? 0 : readLedger(this.memory).messages;
    this.release();
    this.backlog.giveBack();
    if (this.id !== '') this.setup.reports?.settled(this.id);
    return unread;
  }

  /**
   * Returns the ring of a redelivering lane whose reader will not restart, so that the caller can read back its
   * messages.
   */
  takeBack(): { readonly memory: RingMemory; readonly outOfBand: MessagePort } | undefined {
    if (this.writer === undefined || this.memory === undefined) return undefined;
    const theirs = this.makeOutOfBand();
    this.writer.flush();
    this.writer.repostOutOfBand(new PortSender(this.outOfBand as MessagePort));
    return { memory: this.memory, outOfBand: theirs };
  }

  /** Flushes the ring and releases the lane's resources. */
  release(): void {
    if (this.writer !== undefined) {
      this.writer.flush();
      this.setup.pump.forgetRoom(this.writer);
    }
    this.outOfBand?.close();
  }

  /** A frame without a target is a control message. */
  private onWritten(target: number): true {
    if (target === 0) this.exclude?.();
    return true;
  }

  private open(): RingWriter {
    const { kernel, doorbell, flushes, ringBytes } = this.setup;
    this.memory = createRingMemory(ringBytes(), { redelivers: this.redelivers });
    if (this.lane === DATA) {
      this.exclude = frameExcluder(this.memory, 'written');
      this.inFlight = new InFlight(this.memory);
    }
    this.id = this.setup.nextRingId();
    const theirs = this.makeOutOfBand();
    const encoder = new Encoder({
      inspector: kernel.host.inspector,
      references: kernel.use(CompactRefs),
      // The start of the path in errors about values that cannot be sent.
      root: this.lane === DATA ? 'payload' : 'value',
    });
    this.writer = new RingWriter(this.memory, encoder, {
      doorbell,
      outOfBand: new PortSender(this.outOfBand as MessagePort),
      onPending: flushes.add,
    });
    this.announce(theirs, undefined);
    return this.writer;
  }

  private makeOutOfBand(): MessagePort {
    const { port1, port2 } = new MessageChannel();
    port1.unref();
    this.outOfBand = port1;
    return port2;
  }

  private announce(outOfBand: MessagePort, survives: RingMade['survives']): void {
    const { id, lane, node, life, ahead } = this;
    if (ahead !== undefined && ahead.writer === undefined) ahead.open();
    const memory = this.memory as RingMemory;
    const made = { id, lane, memory, outOfBand, survives } satisfies RingMade;
    if (this.port === undefined) outOfBand.close();
    else this.port.postMessage(made, [outOfBand]);
    // Notify main even if the reader is dead: should this thread die before the reader restarts, only main knows of the
    // ring. Notify main after the reader. Otherwise a crash in between would leave main believing that the reader has a
    // ring it never got.
    if (lane === DATA) this.setup.reports?.made({ id, node, life, memory });
  }

  private readonly drain = (): void => {
    if (this.isClosed) return;
    const writer = this.writer ?? this.open();
    const hasGone = this.backlog.drain(
      ({ type, kind, target, sender, correlation, deadline, payload, extra }) =>
        writer.write(type, kind, target, sender, correlation, deadline, payload, extra) === SENT &&
        this.onWritten(target),
    );
    if (!hasGone) this.setup.pump.awaitRoom(writer, this.drain);
    else if (this.backlog.isQuiet) this.inFlight?.setBacklog(false);
  };
}
