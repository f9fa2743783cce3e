/**
 * One lane to another node: its ring, made at first use, and what found the ring full, which waits here, checked and copied.
 *
 * A lane into a node that redelivers outlives that node's thread: while there is none it takes frames as before, and the
 * next life is given the same memory.
 */

import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { Backlog, DATA, type FrameType, type Kernel, type Lane, type Milliseconds } from '@troupe/actors';
import { Encoder } from '@troupe/codec';
import {
  createRingMemory,
  type Doorbell,
  type FlushQueue,
  PortSender,
  type Pump,
  type RingMemory,
  RingWriter,
  readLedger,
  SENT,
} from './ring/index.ts';
import type { RingReports } from './ring-registry.ts';

/** What a writer says to a reader of a ring that it has made, or that an earlier life of the reader had. */
export interface RingMade {
  readonly lane: Lane;
  readonly memory: RingMemory;
  readonly outOfBand: MessagePort;
  /** Where main knows the ring. */
  readonly id: string;
  /** For a ring that an earlier life had: asks before this correlation have failed with it, where there is one; or else all. */
  readonly survives: { readonly asksSince: number | undefined } | undefined;
}

export interface LaneSetup {
  readonly kernel: Kernel;
  readonly pump: Pump;
  readonly flushes: FlushQueue;
  readonly doorbell: Doorbell;
  readonly ringBytes: number;
  /** Unique among the rings of all nodes. */
  readonly nextRingId: () => string;
  readonly reports: RingReports | undefined;
}

export class OutboundLane {
  declare readonly node: number;
  declare readonly lane: Lane;
  /** Its memory outlives the reader's thread. */
  declare readonly redelivers: boolean;
  /** The lane that this one's reader stays behind: it must know that ring first. */
  ahead: OutboundLane | undefined = undefined;
  declare private readonly setup: LaneSetup;
  private writer: RingWriter | undefined = undefined;
  private memory: RingMemory | undefined = undefined;
  private outOfBand: MessagePort | undefined = undefined;
  /** To the life of the node that is there now. */
  declare private port: MessagePort | undefined;
  declare private life: number;
  private id = '';
  declare private readonly backlog: Backlog;
  private isClosed = false;

  constructor(setup: LaneSetup, node: number, lane: Lane, redelivers: boolean, port: MessagePort, life: number) {
    this.setup = setup;
    this.node = node;
    this.lane = lane;
    this.redelivers = redelivers;
    this.port = port;
    this.life = life;
    this.backlog = new Backlog(setup.kernel, node, lane === DATA);
  }

  /**
   * @returns whether it had room: otherwise the frame waits, and its sender should
   * @throws TROUPE_NODE_BUSY on the reply lane, where too many wait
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
    if (this.backlog.isEmpty) {
      const writer = this.writer ?? this.open();
      if (writer.write(type, kind, target, sender, correlation, deadline, payload, extra) === SENT) return true;
      this.setup.pump.awaitRoom(writer, this.drain);
    }
    this.backlog.add(type, kind, target, sender, correlation, deadline, payload, extra);
    return false;
  }

  get hasRoom(): boolean {
    return this.backlog.isEmpty;
  }

  /** Nothing waits here, and nothing in the ring is unread. */
  get isQuiet(): boolean {
    return this.hasRoom && (this.memory === undefined || readLedger(this.memory).unread === 0);
  }

  /** Frames written into its ring; wraps at 2^32. */
  get written(): number {
    return this.writer?.counters.frames ?? 0;
  }

  onRoom(resume: () => void): void {
    this.backlog.onRoom(resume);
  }

  /** Its reader's thread has ended; the lane waits for the next. */
  detach(): void {
    this.writer?.flush();
    this.outOfBand?.close();
    this.outOfBand = undefined;
    this.port = undefined;
    this.ahead = undefined;
  }

  /** The next life of its reader takes over what is in the ring. */
  attach(port: MessagePort, life: number): void {
    this.port = port;
    this.life = life;
    if (this.writer === undefined) return;
    const theirs = this.makeOutOfBand();
    this.writer.repostOutOfBand(new PortSender(this.outOfBand as MessagePort));
    this.announce(theirs, { asksSince: this.setup.kernel.departures.correlationNext });
  }

  /**
   * Its reader's thread has ended, and the lane ends with it.
   *
   * @returns how many messages in the ring were not read
   */
  close(): number {
    this.isClosed = true;
    const unread = this.memory === undefined || this.lane !== DATA ? 0 : readLedger(this.memory).unread;
    this.release();
    this.backlog.giveBack();
    if (this.id !== '') this.setup.reports?.settled(this.id);
    return unread;
  }

  /** As `close`, for a lane that redelivers: nobody will read what is in its ring, so it is given back. */
  takeBack(): { readonly memory: RingMemory; readonly outOfBand: MessagePort } | undefined {
    if (this.writer === undefined || this.memory === undefined) return undefined;
    const theirs = this.makeOutOfBand();
    this.writer.flush();
    this.writer.repostOutOfBand(new PortSender(this.outOfBand as MessagePort));
    return { memory: this.memory, outOfBand: theirs };
  }

  /** The system ends. */
  release(): void {
    if (this.writer !== undefined) {
      this.writer.flush();
      this.setup.pump.forgetRoom(this.writer);
    }
    this.outOfBand?.close();
  }

  private open(): RingWriter {
    const { kernel, doorbell, flushes, ringBytes } = this.setup;
    this.memory = createRingMemory(ringBytes, { redelivers: this.redelivers });
    this.id = this.setup.nextRingId();
    const theirs = this.makeOutOfBand();
    const encoder = new Encoder({
      inspector: kernel.host.inspector,
      references: kernel.refs,
      // Where the path of what is refused begins.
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
    // Also one whose reader's life has ended: where this thread ends, too, before the next begins, only main knows of it. And after
    // the reader: 1. main hears that this life has the ring; 2. this thread ends; 3. the reader was never given it, and nobody gives it.
    if (lane === DATA) this.setup.reports?.made({ id, node, life, memory });
  }

  private readonly drain = (): void => {
    const { writer, backlog } = this;
    if (writer === undefined || this.isClosed) return;
    const hasGone = backlog.drain(
      ({ type, kind, target, sender, correlation, deadline, payload, extra }) =>
        writer.write(type, kind, target, sender, correlation, deadline, payload, extra) === SENT,
    );
    if (!hasGone) this.setup.pump.awaitRoom(writer, this.drain);
  };
}
