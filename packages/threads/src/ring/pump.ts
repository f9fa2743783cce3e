/**
 * A node's loop over its inbound rings. It drains them in turn, a bounded number of frames each, and goes on in a
 * microtask, so that promises run in between; after a slice of frames or of time it goes on after the event loop's
 * phases, so that timers and sockets are served under a flood.
 *
 * When the rings are empty it polls on for a moment, through microtasks, where that pays (polling.ts). Then it says that it sleeps,
 * looks once more (doorbell.ts tells why), and does nothing until the doorbell's `wake` calls it, or its node asks another something
 * (`expectAnswer`).
 *
 * A blocked ring (its sink answered LEAVE) is not work until `resume`. Writers that wait for room are looked at each turn.
 * Time and scheduling are injected; nothing stays pending while it sleeps, nor once it has stopped.
 */
import { AWAKE, type Doorbell } from './doorbell.ts';
import type { FrameSink } from './frame.ts';
import { integerOption } from './option.ts';
import { Polling, type PollingOptions } from './polling.ts';
import type { RingReader } from './reader.ts';
import type { RingWriter } from './writer.ts';

export interface PumpScheduler {
  microtask(task: () => void): void;
  /** After the event loop has served timers and sockets. */
  immediate(task: () => void): void;
  /** At once, but not in the caller's async scope, which all turns until the next sleep would inherit. */
  outside?(task: () => void): void;
  /** Milliseconds, monotonic. */
  now(): number;
  /** Frames are about to be handed over, and `arrived` follows in this turn. `now` is the time if it is known, else 0. */
  arriving?(now: number): void;
  /** What arrived in this turn is handled now, where that need not wait for a microtask of its own. */
  arrived?(): void;
  /** What was written goes out now: this node will look at its rings for a while, and others wait. */
  flush?(): void;
  /** What has arrived waits for the event loop to go on: polling in microtasks would hold it up, and whoever waits for it. */
  isYielding?(): boolean;
}

export interface PumpOptions extends PollingOptions {
  readonly framesPerRingMax?: number;
  /** A slice ends after so many frames, or so many microseconds. */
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

/** Looks at the rings between two looks at the clock, and at the promises that wait: they take about half of the time. */
const POLLS_PER_SPIN = 32;
/** Frames a ring and turn, at first and at least: the bound follows how long they take. */
const FRAMES_PER_RING_MIN = 16;
/** Small turns between two looks at the clock. */
const TURNS_PER_CLOCK = 16;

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
  /** A turn is in some queue: there is never more than one. */
  private scheduled: 'microtask' | 'slice' | undefined = undefined;
  private sliceFrames = 0;
  private sliceStart = 0;
  private lastLook = 0;
  /** Frames a ring and turn, at present. */
  declare private framesPerRing: number;
  /** Since the event loop last went on. Each time begins a slice: a loop of asks and promises would otherwise never let it. */
  private hasExpected = false;
  /** When this turn began to poll. */
  private polledAt = 0;
  /** In this turn frames were handed over, which are not handled yet. */
  private arriving = false;
  /** Whose last drain was of a single frame: most likely somebody waits for the answer to that, and says the next thing there. */
  private partner: RingReader | undefined = undefined;
  private turns = 0;
  private sleeps = 0;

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

  /** A microtask is queued that begins with the scheduler's `flush`. */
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

  /** The target of the frame that a sink left has room. */
  resume(reader: RingReader): void {
    reader.resume();
    this.kick();
  }

  /** Calls back once, in a later turn, when the writer has room. A second call replaces the first. */
  awaitRoom(writer: RingWriter, onRoom: () => void): void {
    this.waiting.set(writer, onRoom);
    if (writer.wantRoom()) this.kick();
  }

  /** For a writer whose reader is gone. */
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

  /** What the doorbell's `wake` leads to, in a task of its own. Harmless when awake. */
  wake(): void {
    if (this.state !== 'asleep') return;
    this.awaken();
    this.turn();
  }

  /**
   * For a timer of the host: a node that sleeps looks whether it may. The doorbell is memory that every node can write; one
   * that errs there must not keep others asleep.
   */
  lookAgain(): void {
    if (this.state !== 'asleep' || this.doorbell.fallAsleep(this.isIdleForSleep)) return;
    this.awaken();
    this.turn();
  }

  /** This node has asked another. If it sleeps, it polls for the answer where that pays. */
  expectAnswer(): void {
    if (this.state !== 'asleep' || this.hasExpected || !this.polling.triesAsk()) return;
    this.hasExpected = true;
    // Behind the flush: the other node wakes meanwhile.
    this.scheduler.microtask(() => this.outside(this.pollForAnswer));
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

  private kick(): void {
    if (this.state !== 'asleep') return;
    this.awaken();
    this.outside(() => this.goOn('microtask'));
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
    this.sliceFrames = 0;
    this.sliceStart = this.scheduler.now();
    this.lastLook = this.sliceStart;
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
    let goesOn: 'microtask' | 'slice' | 'no' = 'slice';
    try {
      let moved = this.drain(0) + this.serveWaiting();
      if (moved === 0 && this.spinFinds()) moved = this.drain(this.polledAt) + this.serveWaiting();
      if (this.arriving) this.handle();
      goesOn = moved > 0 ? this.afterTraffic(moved) : this.whenIdle();
      if (goesOn === 'microtask' && this.scheduler.isYielding?.() === true) goesOn = 'slice';
    } finally {
      // A sink that throws ends the process, or is survived by whoever catches it there: the node goes on either way.
      if (this.arriving) this.handle();
      if (this.state === 'running' && goesOn !== 'no') this.goOn(goesOn);
    }
  }

  private handle(): void {
    this.arriving = false;
    this.scheduler.arrived?.();
  }

  private goOn(how: 'microtask' | 'slice'): void {
    if (this.scheduled !== undefined) return;
    this.scheduled = how;
    if (how === 'microtask') this.scheduler.microtask(this.turnAsScheduled);
    else this.scheduler.immediate(this.turnOfNextSlice);
  }

  /** Every ring once, starting with another one each time. `now` is the time, or 0. */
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
        this.partner = frames === 1 ? reader : undefined;
        moved += frames;
      } else reader.catchUp();
      if (++index === count) index = 0;
    }
    // What waited for another ring comes in this turn still: else an answer, or an actor's end, is acted on before what it had told.
    if (behind !== undefined) for (const { reader, sink } of behind) moved += reader.drain(this.framesPerRing, sink);
    return moved;
  }

  private serveWaiting(): number {
    if (this.waiting.size === 0) return 0;
    let served = 0;
    // Who finds no room after all waits again, for a later turn.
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
    this.adapt(now - this.lastLook, moved);
    this.lastLook = now;
    return now - this.sliceStart >= this.sliceMs ? 'slice' : 'microtask';
  }

  /** Handlers run within a drain or right after it: the slower they are, the fewer frames a turn, so that timers fire. */
  private adapt(tookMs: number, moved: number): void {
    const aimMs = this.sliceMs / 2;
    if (tookMs > aimMs) {
      const least = Math.min(FRAMES_PER_RING_MIN, this.framesPerRingMax);
      this.framesPerRing = Math.max(least, Math.floor((this.framesPerRing * aimMs) / tookMs));
    } else if (tookMs < aimMs / 2 && moved >= this.framesPerRing) {
      this.framesPerRing = Math.min(this.framesPerRingMax, this.framesPerRing << 1);
    }
  }

  /** Polls for a moment, where that pays: what it finds is read in the same turn. */
  private spinFinds(): boolean {
    if (!this.polling.isDue) return false;
    // Before anything else: others wait for it.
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
    if (this.polling.goesOn(polledAt)) return polledAt - this.sliceStart < this.sliceMs ? 'microtask' : 'slice';
    if (!this.doorbell.fallAsleep(this.isIdleForSleep)) return 'microtask';
    this.state = 'asleep';
    this.sleeps++;
    return 'no';
  }

  private isIdle(): boolean {
    const inbound = this.inbound;
    for (let index = 0; index < inbound.length; index++) if (inbound[index]!.reader.seemsReady) return false;
    // An iterator for each look would keep the collector busy.
    if (this.waiting.size > 0) for (const writer of this.waiting.keys()) if (writer.hasRoom()) return false;
    return true;
  }

  /** The last look before sleep: what waits for room asks anew, see `RingWriter.wantRoom`. */
  private readonly isIdleForSleep = (): boolean => {
    for (const { reader } of this.inbound) if (reader.isReady) return false;
    for (const writer of this.waiting.keys()) if (writer.wantRoom()) return false;
    return true;
  };
}
