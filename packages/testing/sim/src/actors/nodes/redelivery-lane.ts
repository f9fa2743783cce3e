/**
 * A data lane into a node with redelivery enabled. The lane outlives the reader's incarnation. Messages that were
 * unread, or read but not handled, are delivered first to the next incarnation, even if the writer has died. Asks are
 * not redelivered, because they already failed when the node went down.
 */
import { ATTEMPTS_MAX, DATA, FrameType, Held, type Kernel, type Redelivery, Stat, Verdict } from '@troupe/actors';
import { type AnnouncementLog, Decoder } from '@troupe/codec';
import { type Delivery, type Frame, Lane } from './lane.ts';
import type { SimHost } from './sim-host.ts';

export class RedeliveryLane extends Lane {
  private readonly redelivery: Redelivery;
  private readonly announcements = new Announcements();
  /** Asks with a lower correlation id failed with an earlier incarnation of the reader. */
  private asksSince: number | undefined = undefined;
  /** Frames that were read but not handled, oldest first. */
  private held: Frame[] = [];

  constructor(from: SimHost, to: SimHost, redelivery: Redelivery) {
    super(from, to, DATA);
    this.redelivery = redelivery;
    this.encoder.logTo(this.announcements);
  }

  /** Whether the lane has no messages left to deliver or to count as lost. */
  get isDone(): boolean {
    return this.frames.length === 0 && this.held.length === 0 && this.unpublished === 0;
  }

  /** Called when the writer or main learns that the reader died. Keeps the frames for the next incarnation. */
  detach(): void {
    for (const frame of this.held) {
      if (frame.waits && !this.to.blamesWaiting) frame.attempts--;
      frame.waits = false;
    }
    for (const { bytes } of this.held) this.weigh(bytes, 1);
    this.frames = [...this.held, ...this.frames].map((frame) => ({ ...frame, isLost: !this.isKept(frame) }));
    this.held = [];
    this.parked = undefined;
    this.isHeldUp = false;
    this.decoder = undefined;
  }

  /** Connects the reader's next incarnation. */
  attach(to: SimHost): void {
    const { from } = this;
    this.to = to;
    this.frames = this.frames.map((frame) => ({ ...frame, at: to.world.now }));
    to.cluster.resume(this);
    if (!from.isAlive) return;
    this.asksSince = from.kernel.departures.correlationNext;
    if (!this.backlog.isEmpty) to.cluster.room(this);
  }

  /** Called when the reader will not restart. Moves all messages to the given kernel's dead letters. */
  giveUp({ deadLetters, departures, refs }: Kernel): void {
    this.decoder = this.informed(new Decoder({ references: refs }));
    const lost = this.settle() + this.frames.filter(({ isLost, type }) => isLost && type === FrameType.Tell).length;
    if (lost > 0) deadLetters.count('lost-with-node', lost);
    for (const frame of this.frames.splice(0)) {
      this.weigh(frame.bytes, -1);
      if (frame.isLost || frame.type !== FrameType.Tell) continue;
      const { type, kind, target, sender, correlation, payload } = this.decode(frame);
      departures.undelivered(this.from.index, this.to.index, type, kind, target, sender, correlation, payload);
    }
    if (this.from.isAlive) this.backlog.giveBack();
  }

  /** Counts only unpublished frames as lost. Published ones survive the death of either end. */
  override settle(): number {
    const { unpublished } = this;
    this.unpublished = 0;
    return unpublished;
  }

  protected override receive(delivery: Delivery, frame: Frame): Verdict {
    const { type, kind, target, sender, correlation, payload, extra } = delivery;
    const { from, to, asksSince } = this;
    if (type !== FrameType.Tell) {
      const isStale = asksSince !== undefined && ((correlation - asksSince) | 0) < 0;
      return isStale ? Verdict.Taken : super.receive(delivery, frame);
    }
    const { kernel } = to;
    if (frame.isLost) {
      kernel.deadLetters.count('lost-with-node', 1);
      return Verdict.Taken;
    }
    if (frame.attempts >= ATTEMPTS_MAX) {
      kernel.deadLetters.add(kernel.exported(target)?.ref ?? kernel.deadRef(target), kind, payload, 'quarantined');
      return Verdict.Taken;
    }
    const hold = (origin: number | undefined): Held => new HeldFrame(this, to, frame, this.redelivery, origin);
    return kernel.arrivals.receiveHeld(from.index, kind, target, sender, payload, hold, extra);
  }

  protected override newDecoder(): Decoder {
    return this.informed(super.newDecoder());
  }

  /** @internal */
  holds(frame: Frame): void {
    this.held.push(frame);
    (this.to.kernel.stats[Stat.Held] as number)++;
  }

  /** @internal */
  releases(frame: Frame): void {
    this.held.splice(this.held.indexOf(frame), 1);
    (this.to.kernel.stats[Stat.Held] as number)--;
  }

  /** Transferred buffers are lost with their owner, and out-of-band frames are lost with their writer. */
  private isKept(frame: Frame): boolean {
    const { moved } = frame.payload;
    if (this.from.isAlive) return moved.every((buffer) => buffer instanceof SharedArrayBuffer);
    return moved.length === 0 && !this.isLarge(frame.bytes);
  }

  /** Replays the encoder's earlier announcements into a new decoder. */
  private informed(decoder: Decoder): Decoder {
    for (const record of this.announcements.records) decoder.decode(record, 0, record.length);
    return decoder;
  }
}

/**
 * A message that would be redelivered after a crash, until its handler begins or finishes (see the `redeliver` option).
 */
class HeldFrame extends Held {
  override postmark: Held['postmark'] = undefined;
  private readonly lane: RedeliveryLane;
  private readonly reader: SimHost;
  private readonly frame: Frame;
  private readonly redelivery: Redelivery;
  private isReleased = false;

  constructor(lane: RedeliveryLane, reader: SimHost, frame: Frame, redelivery: Redelivery, origin: number | undefined) {
    super(origin);
    this.lane = lane;
    this.reader = reader;
    this.frame = frame;
    this.redelivery = redelivery;
    lane.holds(frame);
  }

  override begin(): void {
    if (this.redelivery !== 'begun') this.end();
    else if (this.reader.isAlive) this.frame.attempts++;
  }

  override putAside(): void {
    if (this.isReleased || !this.reader.isAlive) return;
    this.frame.attempts--;
    this.frame.waits = false;
  }

  override wait(): void {
    if (!this.isReleased && this.reader.isAlive) this.frame.waits = true;
  }

  override end(): void {
    // Continuations that still run on a crashed node must have no effect.
    if (this.isReleased || !this.reader.isAlive) return;
    this.isReleased = true;
    this.lane.releases(this.frame);
  }
}

class Announcements implements AnnouncementLog {
  readonly records: Uint8Array[] = [];

  append(record: Uint8Array): boolean {
    this.records.push(record);
    return true;
  }

  rewind(mark: number): void {
    this.records.length = Math.min(mark, this.records.length);
  }
}
