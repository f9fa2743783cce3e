/**
 * A one-way FIFO channel between incarnations of two nodes, with a chosen delay per frame. Values are encoded on send
 * and decoded on arrival, as they are between threads.
 *
 * A frame is either in the lane's (simulated) shared memory, where it outlives its sender, or waits in the sender's
 * heap for capacity. Nodes with redelivery use `RedeliveryLane` instead.
 */
import {
  Backlog,
  DATA,
  type FrameHead,
  FrameType,
  type Lane as LaneKind,
  type Milliseconds,
  REPLY,
  Verdict,
  type WaitingFrame,
} from '@troupe/actors';
import { Decoder, Encoder } from '@troupe/codec';
import { remainderOf } from '@troupe/codec/internal';
import type { PlannedEvent } from './cluster.ts';
import type { SimHost } from './sim-host.ts';

/** A decoded frame that is arriving at a simulated node. */
export interface Delivery extends FrameHead {
  /** The name of the sending node. */
  readonly from: string;
  /** The name of the receiving node. */
  readonly to: string;
  /** The decoded message payload. */
  readonly payload: unknown;
  /** The decoded metadata that accompanies the payload. */
  readonly extra: unknown;
  /** The error in place of the payload, if the `decode` function of a class in it has thrown. */
  readonly undecodable?: unknown;
  /** The encoded size of the frame. */
  readonly bytes: number;
}

/** A payload or its metadata in wire form. Most primitives are passed without encoding. */
interface Packed {
  readonly value: unknown;
  readonly encoded: Uint8Array | undefined;
  readonly moved: readonly ArrayBuffer[];
}

export interface Frame extends FrameHead {
  readonly payload: Packed;
  readonly extra: Packed;
  readonly bytes: number;
  /** The arrival time in virtual ticks. `arrival` is the event that delivers the frame. */
  readonly at: number;
  readonly arrival: PlannedEvent;
  /** The number of the reader's incarnations in which a handler started on this frame. */
  attempts: number;
  /** Whether its handler is currently awaiting. */
  waits: boolean;
  /** Whether the frame was addressed to a dead incarnation and could not be kept for the next. */
  readonly isLost: boolean;
}

const HEADER_BYTES = 24;
/** As on threads, a frame larger than SHARE of the lane goes out of band, up to LARGE_BYTES_MAX bytes in flight. */
const SHARE = 1 / 8;
const LARGE_BYTES_MAX = 1 << 26;
/** The space that an out-of-band frame takes in the lane. */
const PLACEHOLDER_BYTES = 48;
const NOTHING_MOVED: readonly ArrayBuffer[] = [];

export class Lane {
  readonly from: SimHost;
  to: SimHost;
  readonly kind: LaneKind;
  /** The label of the lane's delivery events. */
  readonly arrivalSort: string;
  /** Whether one end has already counted the remaining frames as lost. */
  isSettled = false;
  protected readonly encoder: Encoder;
  /** Created when the first frame arrives, because the reader may still be starting. */
  protected decoder: Decoder | undefined = undefined;
  protected frames: Frame[] = [];
  /** The decoded frame that a full mailbox rejected. `isHeldUp` is set until the mailbox has capacity. */
  protected parked: Delivery | undefined = undefined;
  protected isHeldUp = false;
  /** The bytes in flight in the lane. `largeBytes` counts those out of band. */
  private bytes = 0;
  private largeBytes = 0;
  readonly backlog: Backlog;
  /** The number of frames that the writer had not published when it died. */
  protected unpublished = 0;
  /**
   * Whether the writer has died. Its asks are then dropped: no caller is waiting, and correlation ids will be reused.
   */
  private isWriterDead = false;
  private lastArrival = 0;

  constructor(from: SimHost, to: SimHost, kind: LaneKind) {
    this.from = from;
    this.to = to;
    this.kind = kind;
    this.backlog = new Backlog(from.kernel, to.index, kind === DATA, () => from.cluster.room(this));
    this.arrivalSort = `${kind === DATA ? 'message' : 'answer'} from ${from.label}`;
    this.encoder = new Encoder({
      inspector: from.inspector,
      references: from.kernel.refs,
      root: kind === DATA ? 'payload' : 'value',
    });
    this.encoder.stayInProcess();
  }

  /** The number of unread frames in shared memory. */
  get unread(): number {
    return this.frames.length;
  }

  /** Returns whether the reader has taken none of the last `count` frames. */
  hasUnread(count: number): boolean {
    return this.unread - (this.parked === undefined ? 0 : 1) >= count;
  }

  get isQuiet(): boolean {
    return this.frames.length === 0 && this.backlog.isQuiet;
  }

  /**
   * @returns whether the lane had capacity.
   * @throws TROUPE_VALUE_REFUSED, or TROUPE_NODE_BUSY on the reply lane.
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
    if (this.backlog.hasRoom(target) && !this.isFull) {
      this.push({ type, kind, target, sender, correlation, deadline, payload, extra });
      return true;
    }
    this.backlog.add(type, kind, target, sender, correlation, deadline, payload, extra);
    return false;
  }

  /** Delivers up to `most` frames that are due, while the reader is ready and has capacity. */
  arrive(most = Number.POSITIVE_INFINITY): void {
    const { to } = this;
    if (!to.reads(this)) return;
    for (let left = most; left > 0 && this.frames.length > 0; left--)
      if ((this.frames[0] as Frame).at > to.world.now || !this.deliverFirst()) return;
  }

  /** Whether the first frame is a message that the explorer may drop. */
  get mayLose(): boolean {
    // Only the exit of a node can lose a signal or a barrier, which have no target.
    return this.kind === DATA && (this.frames[0]?.target ?? 0) !== 0 && !this.isHeldUp && this.parked === undefined;
  }

  /** Drops the first frame and counts it as lost with a node. */
  lose(): void {
    this.weigh((this.frames.shift() as Frame).bytes, -1);
    this.from.kernel.deadLetters.count('lost-with-node', 1);
  }

  /** Removes the last `count` frames, which the writer had not published when it died. */
  unpublish(count: number): void {
    const frames = this.frames.splice(-count);
    this.unpublished = frames.filter(isMessage).length;
    for (const { bytes, arrival } of frames) {
      this.weigh(bytes, -1);
      arrival.isCancelled = true;
    }
  }

  /** Delivers the frames that a dead writer had published. Returns `false` if a full mailbox blocks the lane. */
  readToEnd(): boolean {
    this.isWriterDead = true;
    while (this.frames.length > 0) if (!this.deliverFirst()) return false;
    return true;
  }

  /** Called when the writer learns that the reader died. @returns the number of unread messages. */
  close(): number {
    this.backlog.giveBack();
    return this.settle();
  }

  /** Empties the lane. @returns the number of lost messages, or 0 for a reply lane or a repeated call. */
  settle(): number {
    const lost = this.kind === DATA && !this.isSettled ? this.frames.filter(isMessage).length + this.unpublished : 0;
    this.isSettled = true;
    this.frames.length = 0;
    return lost;
  }

  protected isLarge(bytes: number): boolean {
    return bytes > this.from.laneBytes * SHARE;
  }

  /** Adds a frame to the bytes in flight, or removes it. */
  protected weigh(bytes: number, sign: 1 | -1): void {
    const isLarge = this.isLarge(bytes);
    this.bytes += sign * (isLarge ? PLACEHOLDER_BYTES : bytes);
    if (isLarge) this.largeBytes += sign * bytes;
  }

  private get isFull(): boolean {
    return this.bytes >= this.from.laneBytes || this.largeBytes >= LARGE_BYTES_MAX;
  }

  private push({ type, kind, target, sender, correlation, deadline, payload, extra }: WaitingFrame): void {
    const { from, to } = this;
    const packed = this.pack(payload);
    const beside = this.pack(extra);
    const bytes = HEADER_BYTES + bytesOf(packed) + bytesOf(beside);
    const at = Math.max(this.lastArrival, from.cluster.arrivalOf(from, to));
    this.lastArrival = at;
    this.weigh(bytes, 1);
    const tracer = from.world.tracer?.isBrief ? undefined : from.world.tracer;
    const text = tracer === undefined ? '' : this.textOf(type, kind, target);
    const arrival = from.cluster.arrives(this, at, tracer?.send(to.label as never, text, 'sent'));
    const frame = { type, kind, target, sender, correlation, deadline, payload: packed, extra: beside, bytes };
    this.frames.push({ ...frame, at, arrival, attempts: 0, waits: false, isLost: false });
    from.wrote(this);
  }

  private deliverFirst(): boolean {
    if (this.isHeldUp) return false;
    const frame = this.frames[0] as Frame;
    const delivery = this.parked ?? this.decode(frame);
    if (!this.offer(delivery, frame)) {
      this.parked = delivery;
      return false;
    }
    this.parked = undefined;
    // The frame is already gone if it was counted as lost during delivery.
    if (this.frames[0] === frame) this.frames.shift();
    this.weigh(frame.bytes, -1);
    if (!this.backlog.isEmpty && this.from.isAlive) this.from.cluster.room(this);
    return true;
  }

  private offer(delivery: Delivery, frame: Frame): boolean {
    const deliver = this.to.cluster.options.defect?.deliver;
    if (deliver === undefined || delivery.type > FrameType.Ask) return this.take(delivery, frame);
    deliver(delivery, (changed) => void this.take(changed, frame));
    return true;
  }

  private take(delivery: Delivery, frame: Frame): boolean {
    const { to } = this;
    const { arrivals } = to.kernel;
    const { type, kind, target, correlation, undecodable } = delivery;
    if (undecodable !== undefined) {
      if (type !== FrameType.Ask || !this.isWriterDead)
        arrivals.refused(this.from.index, type, kind, target, correlation, 'payload', undecodable);
      return true;
    }
    const receive = (): Verdict => this.receive(delivery, frame);
    if (receive() !== Verdict.Leave || arrivals.beyond(delivery.bytes, receive) !== Verdict.Leave) return true;
    this.isHeldUp = true;
    arrivals.whenRoom(this.from.index, delivery.target, () => {
      if (this.to !== to) return;
      this.isHeldUp = false;
      to.cluster.resume(this);
    });
    return false;
  }

  /** Passes a frame to the reader's kernel, which accepts it or leaves it in the lane. */
  protected receive(delivery: Delivery, _frame: Frame): Verdict {
    const { type, kind, target, sender, correlation, deadline, payload, extra } = delivery;
    if (this.isWriterDead && type === FrameType.Ask) return Verdict.Taken;
    const { arrivals } = this.to.kernel;
    return arrivals.receive(this.from.index, type, kind, target, sender, correlation, deadline, payload, extra);
  }

  /** Moves frames from the backlog into the lane while it has capacity. */
  drain(): void {
    if (!this.from.isAlive || this.isSettled) return;
    this.backlog.drain((frame) => {
      if (this.isFull) return false;
      this.push(frame);
      return true;
    });
  }

  /** Describes a frame for the trace. */
  private textOf(type: FrameType, kind: number, target: number): string {
    if (this.kind === REPLY) return type === FrameType.Control ? 'control' : 'answer';
    if (target === 0) return 'control';
    const ref = this.from.kernel.refs.known(this.to.index, target);
    return `${type === FrameType.Ask ? 'ask' : 'tell'} ${ref.interface.kinds[kind] ?? 'signal'} to ${ref}`;
  }

  private pack(value: unknown): Packed {
    // Long strings are encoded too, so that the encoder rejects one that exceeds the frame size limit.
    if (isPlainPrimitive(value) && !(typeof value === 'string' && this.isLarge(value.length)))
      return { value, encoded: undefined, moved: NOTHING_MOVED };
    const encoded = this.encoder.encode(value);
    const { transfers } = this.encoder;
    const moved = transfers.length === 0 ? NOTHING_MOVED : this.encoder.takeTransfers();
    return { value: undefined, encoded, moved };
  }

  protected decode({ type, kind, target, sender, correlation, deadline, payload, extra, bytes }: Frame): Delivery {
    return {
      from: this.from.name,
      to: this.to.name,
      type,
      kind,
      target,
      sender,
      correlation,
      deadline,
      ...this.unpackPayload(payload),
      extra: this.unpack(extra),
      bytes,
    };
  }

  private unpackPayload(payload: Packed): Pick<Delivery, 'payload' | 'undecodable'> {
    try {
      return { payload: this.unpack(payload) };
    } catch (error) {
      if (remainderOf(error) === undefined) throw error;
      return { payload: undefined, undecodable: error };
    }
  }

  private unpack({ value, encoded, moved }: Packed): unknown {
    if (encoded === undefined) return value;
    const decoder = (this.decoder ??= this.newDecoder());
    return decoder.decode(encoded, 0, encoded.length, moved);
  }

  protected newDecoder(): Decoder {
    return new Decoder({ references: this.to.kernel.refs });
  }
}

/** Returns the size on the wire. */
function bytesOf({ value, encoded }: Packed): number {
  if (encoded !== undefined) return encoded.length;
  if (typeof value === 'string') return Buffer.byteLength(value);
  return value === undefined ? 0 : 8;
}

/** Returns whether the value is immutable and can be passed without encoding. */
function isPlainPrimitive(value: unknown): boolean {
  const type = typeof value;
  return type === 'number' || type === 'string' || type === 'boolean' || value === undefined || value === null;
}

/** A frame of the data lane that has no target is a control message. */
const isMessage = ({ target }: Frame): boolean => target !== 0;
