/** One lane from another node. Reads its ring and passes the frames to the kernel. */

import { ATTEMPTS_MAX, DATA, FrameType, Held, type Kernel, type Redelivery, Stat, Verdict } from '@troupe/actors';
import { Decoder } from '@troupe/codec';
import {
  type Doorbell,
  type FrameSink,
  frameExcluder,
  HELD,
  InFlight,
  LEAVE,
  PortReceiver,
  RedeliveringReader,
  RingReader,
  type Verdict as RingVerdict,
  readLedger,
  TAKEN,
  writeOff,
} from '../ring/index.ts';
import { CompactRefs } from './compact-refs.ts';
import type { RingMade } from './outbound-lane.ts';

export class InboundLane {
  declare readonly node: number;
  declare readonly reader: RingReader;
  declare readonly sink: FrameSink;
  declare readonly made: RingMade;
  declare readonly inFlight: InFlight;
  declare private readonly kernel: Kernel;
  /** Called when a frame that was left in the ring should be offered again. */
  onResume: () => void = () => {};
  /**
   * Whether the writer has died. Its asks are then dropped. No caller is waiting for them, and the node's next
   * incarnation reuses correlation ids, so it would mistake the replies for its own.
   */
  isWriterDead = false;
  /** Whether the frame that was left in the ring may have been decoded before its target's module was imported. */
  private isEarly = false;
  private exclude: ((position?: number) => void) | undefined = undefined;
  private held = 0;
  private onNoneHeld: (() => void) | undefined = undefined;

  /**
   * @param blamesWaiting Whether handlers that were awaiting are suspected of this node's last crash.
   * @throws TROUPE_RING_MEMORY_INVALID
   */
  constructor(
    kernel: Kernel,
    node: number,
    made: RingMade,
    writer: Doorbell,
    redelivery: Redelivery,
    blamesWaiting = false,
  ) {
    this.kernel = kernel;
    this.node = node;
    this.made = made;
    made.outOfBand.unref();
    const decoder = new Decoder({ references: kernel.use(CompactRefs) });
    const options = { writerDoorbell: writer, outOfBand: new PortReceiver(made.outOfBand) };
    if (made.memory.spill === undefined && made.survives === undefined) {
      this.reader = new RingReader(made.memory, decoder, options);
      this.sink = this.plainSink();
    } else {
      const reader = new RedeliveringReader(made.memory, decoder, options);
      this.reader = reader;
      this.sink = this.holdingSink(reader, redelivery);
      if (made.survives !== undefined) reader.recover(blamesWaiting);
    }
    this.inFlight = new InFlight(made.memory);
    if (made.lane === DATA) this.exclude = frameExcluder(made.memory, 'read');
  }

  /** The number of messages written but not read. */
  get unread(): number {
    return this.made.lane === DATA ? readLedger(this.made.memory).messages : 0;
  }

  /** Called after reading all that a dead writer published. @returns the number of messages it never published. */
  writeOff(): number {
    return this.made.lane === DATA ? writeOff(this.made.memory) : 0;
  }

  close(): void {
    this.made.outOfBand.close();
  }

  /** Calls back once all frames that were read have been released. */
  whenNoneHeld(then: () => void): void {
    if (this.held === 0) return then();
    this.onNoneHeld = () => {
      this.onNoneHeld = undefined;
      then();
    };
  }

  private plainSink(): FrameSink {
    const { kernel, node } = this;
    // A separate function, because V8 allocates a closure's captured variables on every call, even if it is not
    // created.
    const beyond: FrameSink['frame'] = (type, kind, target, sender, correlation, deadline, payload, extra) =>
      this.beyond(target, () =>
        kernel.arrivals.receive(node, type, kind, target, sender, correlation, deadline, payload, extra),
      );
    return {
      frame: (type, kind, target, sender, correlation, deadline, payload, extra, at) =>
        (this.isWriterDead && type === FrameType.Ask) ||
        kernel.arrivals.receive(node, type, kind, target, sender, correlation, deadline, payload, extra) ===
          Verdict.Taken
          ? this.taken(target)
          : beyond(type, kind, target, sender, correlation, deadline, payload, extra, at),
      renew: this.renew,
      refused: this.refused,
    };
  }

  /**
   * Holds tells in the ring until they are handled. Asks are not held, because their callers see them fail in a crash.
   */
  private holdingSink(reader: RedeliveringReader, redelivery: Redelivery): FrameSink {
    const { kernel, node, made } = this;
    let position = 0;
    const hold = (origin: number | undefined): Held => new RingHeld(this, reader, position, redelivery, origin);
    return {
      frame: (type, kind, target, sender, correlation, deadline, payload, extra, at) => {
        if (type !== FrameType.Tell) {
          if (this.isWriterDead || isStale(made.survives, correlation)) return TAKEN;
          const receive = (): Verdict =>
            kernel.arrivals.receive(node, type, kind, target, sender, correlation, deadline, payload, extra);
          return receive() === Verdict.Taken ? TAKEN : this.beyond(target, receive);
        }
        if (reader.attempts >= ATTEMPTS_MAX) {
          const ref = kernel.exported(target)?.ref ?? kernel.deadRef(target);
          kernel.deadLetters.add(ref, kind, payload, 'quarantined');
          return TAKEN;
        }
        position = at;
        const verdict = kernel.arrivals.receiveHeld(node, kind, target, sender, payload, hold, extra);
        if (verdict === Verdict.Held) return HELD;
        if (verdict === Verdict.Taken) return this.taken(target, at);
        return this.beyond(target, () => kernel.arrivals.receiveHeld(node, kind, target, sender, payload, hold, extra));
      },
      renew: this.renew,
      refused: (reason, type, kind, target, sender, correlation, error) => {
        // The content of a survivor is gone if it transferred a buffer, or if its writer has died too.
        const isLost = reason === 'out-of-band' && made.survives !== undefined;
        if (isLost && type === FrameType.Tell) kernel.deadLetters.count('lost-with-node', 1);
        else if (!isLost || !isStale(made.survives, correlation))
          this.refused(reason, type, kind, target, sender, correlation, error);
      },
    };
  }

  /**
   * Handles a frame for a full mailbox. It uses the node's overflow allowance, or stays in the ring until there is
   * capacity.
   */
  private beyond(target: number, offer: () => Verdict): RingVerdict {
    const { arrivals } = this.kernel;
    const verdict = arrivals.beyond(this.reader.offeredBytes, offer);
    if (verdict === Verdict.Taken) return this.taken(target);
    if (verdict === Verdict.Held) return HELD;
    this.isEarly = this.kernel.recovery.expects(target);
    arrivals.whenRoom(this.node, target, () => this.onResume());
    return LEAVE;
  }

  /** A frame without a target is a control message. */
  private taken(target: number, position?: number): RingVerdict {
    if (target === 0) this.exclude?.(position);
    return TAKEN;
  }

  private readonly renew = (payload: unknown): unknown => {
    if (!this.isEarly) return payload;
    this.isEarly = false;
    return this.kernel.recovery.withClasses(payload);
  };

  private readonly refused: FrameSink['refused'] = (reason, type, kind, target, _sender, correlation, error) => {
    this.taken(target);
    this.kernel.arrivals.refused(this.node, type, kind, target, correlation, reason, error);
  };

  /** @internal */
  count(held: 1 | -1): void {
    this.held += held;
    (this.kernel.stats[Stat.Held] as number) += held;
    if (this.held === 0) this.onNoneHeld?.();
  }
}

/** Whether an ask was sent to an earlier incarnation, so that its caller has already seen it fail. */
const isStale = (survives: RingMade['survives'], correlation: number): boolean =>
  survives !== undefined && (survives.asksSince === undefined || ((correlation - survives.asksSince) | 0) < 0);

/**
 * A message held in a redelivering ring. It is released when its handler begins or finishes, depending on `redeliver`.
 */
class RingHeld extends Held {
  override postmark: Held['postmark'] = undefined;
  declare private readonly lane: InboundLane;
  declare private readonly reader: RedeliveringReader;
  declare private readonly position: number;
  declare private readonly redelivery: Redelivery;
  private isReleased = false;

  constructor(
    lane: InboundLane,
    reader: RedeliveringReader,
    position: number,
    redelivery: Redelivery,
    origin: number | undefined,
  ) {
    super(origin);
    this.lane = lane;
    this.reader = reader;
    this.position = position;
    this.redelivery = redelivery;
    lane.count(1);
  }

  override begin(): void {
    if (this.redelivery !== 'begun') this.end();
    else if (!this.isReleased) this.reader.begin(this.position);
  }

  override putAside(): void {
    if (this.isReleased) return;
    this.reader.putAside(this.position);
    // Move it out of the ring, because the message that unstashes it may have to come through the same ring.
    this.giveWay();
  }

  override holdsUp(node: number): boolean {
    return !this.isReleased && this.lane.node === node && this.reader.isOldest(this.position);
  }

  /** If the spill area is full, the message is released. The actor keeps it, but it will not be redelivered. */
  override giveWay(): void {
    if (!this.isReleased && !this.reader.moveAway(this.position)) this.end();
  }

  override wait(): void {
    if (!this.isReleased) this.reader.wait(this.position);
  }

  override end(): void {
    if (this.isReleased) return;
    this.isReleased = true;
    this.lane.count(-1);
    this.reader.release(this.position);
  }
}
