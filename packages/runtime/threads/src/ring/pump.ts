/**
 * A node's loop over its inbound rings. Each turn drains a bounded number of frames from every ring, and continues in a
 * microtask so that promises can run. After a slice of frames or time it yields to the event loop, so that timers and
 * sockets are served under load.
 *
 * When the rings are empty, it may poll briefly in microtasks (see polling.ts). It then marks itself asleep and checks
 * once more (see doorbell.ts). It sleeps until the doorbell wakes it or its node sends an ask (`expectAnswer`).
 *
 * A ring whose sink answered LEAVE is skipped until `resume`. Writers waiting for capacity are checked every turn. The
 * clock and scheduler are injected. Nothing stays scheduled while the pump is asleep or stopped.
 */
import { AWAKE, type Doorbell } from './doorbell.ts';
import type { FrameSink } from './frame.ts';
import { integerOption } from './option.ts';
import { Polling, type PollingOptions } from './polling.ts';
import type { RingReader } from './reader.ts';
import type { RingWriter } from './writer.ts';

export interface PumpScheduler {
  microtask(task: () => void): void;
  /** Runs a task after the event loop has served timers and sockets. */
  immediate(task: () => void): void;
  /**
   * Runs a task now, outside the caller's async scope. Otherwise all turns until the next sleep would inherit that
   * scope.
   */
  outside?(task: () => void): void;
  /** Returns a monotonic time in milliseconds. */
  now(): number;
  /** Called before a turn delivers frames. `now` is the current time if known, or else 0. */
  arriving?(now: number): void;
  /** Called after a turn has delivered frames, so that they can be handled without waiting for another microtask. */
  arrived?(): void;
  /** Publishes pending writes before this node polls, because other nodes are waiting for them. */
  flush?(): void;
  /** Returns whether delivered work is waiting for the event loop, which polling in microtasks would delay. */
  isYielding?(): boolean;
  /** Returns whether slow handlers make turns rare. Each turn must then read enough to reach the urgent frames. */
  hasOverrun?(): boolean;
}

export interface PumpOptions extends PollingOptions {
  readonly framesPerRingMax?: number;
  /** A slice ends after this many frames, or after `sliceMicrosMax` microseconds. */
  readonly framesPerSliceMax?: number;
  readonly sliceMicrosMax?: number;
}

interface PumpCounters {
  readonly sleeps: number;
  readonly spinsPaid: number;
  readonly spinsLost: number;
}

const PUMP_DEFAULTS = {
  framesPerRingMax: 1024,
  framesPerSliceMax: 4096,
  sliceMicrosMax: 1000,
} as const;

/** The number of polls between reading the clock and running pending promises, which are comparatively expensive. */
const POLLS_PER_SPIN = 32;
/** Polling the cache lines of a longer frame would keep taking them from the thread that is still encoding it. */
const PREFETCHED_BYTES_MAX = 256;
/** The initial and minimum number of frames per ring and turn. The limit adapts to how long frames take. */
const FRAMES_PER_RING_MIN = 16;
/** The number of small turns between clock reads. */
const TURNS_PER_CLOCK = 16;
/** The number of calls to `interleave` between checks of the rings. */
const LOCAL_TURNS_PER_CHECK = 4;
/** `interleave` delivers frames for this many slices' time. It then lets the event loop run first. */
const INTERLEAVED_SLICES_MAX = 4;

interface Inbound {
  readonly reader: RingReader;
  readonly sink: FrameSink;
}

type State = 'stopped' | 'running' | 'asleep';

export class Pump {
  declare private readonly doorbell: Doorbell;
  declare private readonly scheduler: PumpScheduler;
  declare private readonly polling: Polling;
  declare private readonly framesPerRingMax: number;
  declare private readonly framesPerSliceMax: number;
  declare private readonly sliceMs: number;
  private readonly waiting = new Map<RingWriter, () => void>();
  private inbound: readonly Inbound[] = [];
  private first = 0;
  private state: State = 'stopped';
  /** Where the next turn is queued. At most one turn is queued at a time. */
  private scheduled: 'microtask' | 'slice' | undefined = undefined;
  private sliceFrames = 0;
  private sliceStart = 0;
  private lastCheck = 0;
  /** The current limit on frames per ring and turn. */
  declare private framesPerRing: number;
  /**
   * Whether the pump has polled for a reply in this turn of the event loop. Each such poll starts a new slice, so
   * without this limit a loop of asks would starve the event loop.
   */
  private hasExpected = false;
  /** The time at which this turn began polling. */
  private polledAt = 0;
  /** Whether this turn has delivered frames that have not been handled yet. */
  private arriving = false;
  /**
   * The ring whose last drain had exactly one short frame. It is probably a request-reply exchange, so the next frame will
   * come there.
   */
  private partner: RingReader | undefined = undefined;
  private turns = 0;
  private sleeps = 0;
  /** The calls to `interleave` since the rings were last checked. */
  private localTurns = 0;
  /** When `interleave` stops delivering, or 0 if it has delivered nothing since the last slice began. */
  private interleavesUntil = 0;

  constructor(doorbell: Doorbell, scheduler: PumpScheduler, options: PumpOptions) {
    const chosen = { ...PUMP_DEFAULTS, ...options };
    this.doorbell = doorbell;
    this.scheduler = scheduler;
    this.polling = new Polling(doorbell, options);
    this.framesPerRingMax = integerOption('framesPerRingMax', chosen.framesPerRingMax, 1, 1 << 20);
    this.framesPerRing = Math.min(FRAMES_PER_RING_MIN, this.framesPerRingMax);
    this.framesPerSliceMax = integerOption('framesPerSliceMax', chosen.framesPerSliceMax, 1, 1 << 24);
    this.sliceMs = integerOption('sliceMicrosMax', chosen.sliceMicrosMax, 1, 1_000_000) / 1000;
  }

  get counters(): PumpCounters {
    const { spinsPaid, spinsLost } = this.polling;
    return { sleeps: this.sleeps, spinsPaid, spinsLost };
  }

  get isAsleep(): boolean {
    return this.state === 'asleep';
  }

  /** Whether a microtask is queued that will start by calling the scheduler's `flush`. */
  get flushesSoon(): boolean {
    return this.scheduled === 'microtask';
  }

  add(reader: RingReader, sink: FrameSink): void {
    this.inbound = [...this.inbound, { reader, sink }];
    this.kick();
  }

  remove(reader: RingReader): void {
    this.inbound = this.inbound.filter((inbound) => inbound.reader !== reader);
    if (this.partner === reader) this.partner = undefined;
  }

  /** Resumes a blocked ring because the target of its parked frame has capacity. */
  resume(reader: RingReader): void {
    reader.resume();
    this.kick();
  }

  /** Calls back once, in a later turn, when the writer has capacity. A second call replaces the first. */
  awaitRoom(writer: RingWriter, onRoom: () => void): void {
    this.waiting.set(writer, onRoom);
    if (writer.wantRoom()) this.kick();
  }

  /** Cancels `awaitRoom` for a writer whose reader is gone. */
  forgetRoom(writer: RingWriter): void {
    this.waiting.delete(writer);
  }

  start(): void {
    if (this.state !== 'stopped') return;
    this.state = 'asleep';
    this.kick();
  }

  stop(): void {
    this.state = 'stopped';
    this.waiting.clear();
  }

  /** Handles a doorbell wake-up. Must be called in its own task. Does nothing if the pump is awake. */
  wake(): void {
    if (this.state !== 'asleep') return;
    this.awaken();
    this.turn();
  }

  /**
   * Re-checks whether a sleeping node has work. The host calls this if the doorbell may be wrong, because every node can
   * write to its memory and a faulty one must not keep others asleep.
   */
  recheck(): void {
    if (this.state !== 'asleep' || this.doorbell.fallAsleep(this.isIdleForSleep)) return;
    this.awaken();
    this.turn();
  }

  /** Called when this node sends an ask. If the pump is asleep, it may poll for the reply. */
  expectAnswer(): void {
    if (this.state !== 'asleep' || this.hasExpected || !this.polling.triesAsk()) return;
    this.hasExpected = true;
    // Queue this behind the flush, so that the other node is already waking up.
    this.scheduler.microtask(() => this.outside(this.pollForAnswer));
  }

  /** Called when this node leads a group, and has passed a request on to its followers. */
  expectQuorum(): void {
    if (this.state === 'running') this.polling.awaitQuorum(this.scheduler.now());
  }

  private readonly pollForAnswer = (): void => {
    this.scheduler.immediate(() => {
      this.hasExpected = false;
    });
    if (this.state !== 'asleep') return;
    this.awaken();
    this.polling.awaitAnswer(this.sliceStart);
    this.turn();
  };

  /**
   * Called after each turn of the node's actors. Local actors that keep each other busy hold up the event loop for
   * milliseconds, and with it the pump's wake-up or next slice. This delivers frames in the meantime.
   */
  interleave(): void {
    if (++this.localTurns < LOCAL_TURNS_PER_CHECK) return;
    this.localTurns = 0;
    if (this.scheduled === 'microtask' || (this.state === 'asleep' && this.doorbell.activity !== AWAKE)) return;
    if (!this.isIdle()) this.outside(() => this.scheduler.microtask(this.drainOnce));
  }

  private readonly drainOnce = (): void => {
    const now = this.scheduler.now();
    this.interleavesUntil ||= now + INTERLEAVED_SLICES_MAX * this.sliceMs;
    if (this.state === 'stopped' || now > this.interleavesUntil) return;
    try {
      this.drain(now);
    } finally {
      if (this.arriving) this.handle();
    }
  };

  private kick(): void {
    if (this.state !== 'asleep') return;
    this.awaken();
    this.outside(() => this.scheduleTurn('microtask'));
  }

  private outside(task: () => void): void {
    if (this.scheduler.outside === undefined) task();
    else this.scheduler.outside(task);
  }

  private awaken(): void {
    this.doorbell.set(AWAKE);
    this.state = 'running';
    this.startSlice();
    this.polling.awakened(this.sliceStart);
  }

  private startSlice(): void {
    if (this.scheduler.hasOverrun?.() === true) this.framesPerRing = this.framesPerRingMax;
    this.sliceFrames = 0;
    this.interleavesUntil = 0;
    this.sliceStart = this.scheduler.now();
    this.lastCheck = this.sliceStart;
  }

  private readonly turnAsScheduled = (): void => {
    this.scheduled = undefined;
    this.scheduler.flush?.();
    if (this.state === 'running') this.turn();
  };

  private readonly turnOfNextSlice = (): void => {
    this.scheduled = undefined;
    if (this.state !== 'running') return;
    this.startSlice();
    this.turn();
  };

  private turn(): void {
    this.turns++;
    this.localTurns = 0;
    let next: 'microtask' | 'slice' | 'no' = 'slice';
    try {
      let moved = this.drain(0) + this.serveWaiting();
      if (moved === 0 && this.spinFinds()) moved = this.drain(this.polledAt) + this.serveWaiting();
      if (this.arriving) this.handle();
      next = moved > 0 ? this.afterTraffic(moved) : this.whenIdle();
      if (next === 'microtask' && this.scheduler.isYielding?.() === true) next = 'slice';
    } finally {
      // If a sink throws and the host survives the exception, the pump must keep running.
      if (this.arriving) this.handle();
      if (this.state === 'running' && next !== 'no') this.scheduleTurn(next);
    }
  }

  private handle(): void {
    this.arriving = false;
    this.scheduler.arrived?.();
  }

  private scheduleTurn(how: 'microtask' | 'slice'): void {
    if (this.scheduled !== undefined) return;
    this.scheduled = how;
    if (how === 'microtask') this.scheduler.microtask(this.turnAsScheduled);
    else this.scheduler.immediate(this.turnOfNextSlice);
  }

  /** Drains every ring once, starting with a different one each turn. `now` is the current time, or 0 if unknown. */
  private drain(now: number): number {
    const inbound = this.inbound;
    const count = inbound.length;
    if (count === 0) return 0;
    let moved = 0;
    let behind: Inbound[] | undefined;
    let index = this.first < count ? this.first : 0;
    this.first = index + 1;
    for (let i = 0; i < count; i++) {
      const { reader, sink } = inbound[index]!;
      if (reader.seemsReady) {
        if (!this.arriving) {
          this.arriving = true;
          this.scheduler.arriving?.(now);
        }
        const frames = reader.drain(this.framesPerRing, sink, true);
        if (frames === 0) (behind ??= []).push(inbound[index]!);
        this.partner = frames === 1 && reader.offeredBytes < PREFETCHED_BYTES_MAX ? reader : undefined;
        moved += frames;
      } else reader.catchUp();
      if (++index === count) index = 0;
    }
    // Retry rings that waited for another ring in this same turn. Otherwise an actor's reply or exit would be handled
    // before the tells it sent earlier.
    if (behind !== undefined) for (const { reader, sink } of behind) moved += reader.drain(this.framesPerRing, sink);
    return moved;
  }

  private serveWaiting(): number {
    if (this.waiting.size === 0) return 0;
    let served = 0;
    // Iterate over a copy, so that a writer that registers again waits for a later turn.
    for (const [writer, onRoom] of [...this.waiting]) {
      if (!writer.hasRoom()) continue;
      this.waiting.delete(writer);
      served++;
      onRoom();
    }
    return served;
  }

  private afterTraffic(moved: number): 'microtask' | 'slice' {
    this.polling.found();
    this.sliceFrames += moved;
    if (this.sliceFrames >= this.framesPerSliceMax) return 'slice';
    if (moved < TURNS_PER_CLOCK && this.turns % TURNS_PER_CLOCK !== 0) return 'microtask';
    const now = this.scheduler.now();
    this.adapt(now - this.lastCheck, moved);
    this.lastCheck = now;
    return now - this.sliceStart >= this.sliceMs ? 'slice' : 'microtask';
  }

  /**
   * Adapts the frames per turn to the speed of the handlers, which run during or just after a drain, so that timers
   * still fire.
   */
  private adapt(tookMs: number, moved: number): void {
    const aimMs = this.sliceMs / 2;
    if (tookMs > aimMs) {
      const least = Math.min(FRAMES_PER_RING_MIN, this.framesPerRingMax);
      this.framesPerRing = Math.max(least, Math.floor((this.framesPerRing * aimMs) / tookMs));
    } else if (tookMs < aimMs / 2 && moved >= this.framesPerRing) {
      this.framesPerRing = Math.min(this.framesPerRingMax, this.framesPerRing << 1);
    }
  }

  /** Polls briefly, if that is worthwhile. Returns whether there is work, which is then read in the same turn. */
  private spinFinds(): boolean {
    if (!this.polling.isDue) return false;
    // Flush first, because other nodes are waiting.
    this.scheduler.flush?.();
    this.polledAt = this.scheduler.now();
    if (!this.polling.polls(this.polledAt)) return false;
    const { partner } = this;
    for (let i = 0; i < POLLS_PER_SPIN; i++) {
      partner?.prefetch();
      if (!this.isIdle()) return true;
    }
    return false;
  }

  private whenIdle(): 'microtask' | 'slice' | 'no' {
    const { polledAt } = this;
    if (this.polling.shouldContinue(polledAt)) return polledAt - this.sliceStart < this.sliceMs ? 'microtask' : 'slice';
    if (!this.doorbell.fallAsleep(this.isIdleForSleep)) return 'microtask';
    this.state = 'asleep';
    this.sleeps++;
    return 'no';
  }

  private isIdle(): boolean {
    const inbound = this.inbound;
    for (let index = 0; index < inbound.length; index++) if (inbound[index]!.reader.seemsReady) return false;
    // Check the size first to avoid allocating an iterator on every poll.
    if (this.waiting.size > 0) for (const writer of this.waiting.keys()) if (writer.hasRoom()) return false;
    return true;
  }

  /** The final check before sleeping. Waiting writers renew their requests (see `RingWriter.wantRoom`). */
  private readonly isIdleForSleep = (): boolean => {
    for (const { reader } of this.inbound) if (reader.isReady) return false;
    for (const writer of this.waiting.keys()) if (writer.wantRoom()) return false;
    return true;
  };
}
