/**
 * Whether a node whose rings are empty polls on, and for how long, since to be woken takes some 60 µs: after traffic, only while no
 * more nodes are awake than there are cores, longer where the last pause was short, and seldom where pauses are long and polling has
 * not paid lately. A node that sleeps also polls for the answer to an ask of its own.
 *
 * Times are milliseconds on the clock of its `Pump`, which does the polling.
 */
import type { Doorbell } from './doorbell.ts';
import { integerOption } from './option.ts';

export interface PollingOptions {
  /** Nodes that may be awake for one of them to spin. */
  readonly cores: number;
  /** How long to poll for more: where the last pause was short, and where it was not. A maximum of 0 never polls. */
  readonly spinMicrosMax?: number;
  readonly spinMicrosMin?: number;
}

const POLLING_DEFAULTS = { spinMicrosMax: 50, spinMicrosMin: 20 } as const;

/** What waking takes of the pause that a sleeping node sees, both ways: without it that pause might have been polled through. */
const WAKE_MS = 0.15;
/** A pause between two conversations, and not within one. */
const REST_MS = 5;
/** After so many pollings in vain, and where pauses are long, only one in so many is tried. */
const LOST_SPINS_MAX = 4;
const LONG_PAUSES_PER_SPIN = 8;
/**
 * Where pauses are short and polling is in vain all the same, waking takes longer than the polling: two nodes then wake each
 * other for every message. Every so many pauses one polling lasts longer, finds the answer, and from then on both poll.
 */
const LOST_SPINS_PER_LONG_SPIN = 16;
const LONG_SPIN_FACTOR = 6;
/**
 * After eight of these in vain, the other node has no processor to answer on while this one polls: a container or a virtual machine
 * may have fewer than it says. Polling would take all the time there is: only one in so many pauses tries it.
 */
const LOST_SPINS_WHERE_SHORT_MAX = 8 * LOST_SPINS_PER_LONG_SPIN;
const SHORT_PAUSES_PER_SPIN = 64;
/** After so many that found something, the one in vain is likely the other side's collector at work, not the end of traffic. */
const PAID_SPINS_FOR_LONG_SPIN = 32;
const ASKS_UNPOLLED_MAX = 1_023;

export class Polling {
  /** Spins that found something, and those that did not. */
  spinsPaid = 0;
  spinsLost = 0;
  declare private readonly doorbell: Doorbell;
  declare private readonly cores: number;
  declare private readonly spinMsMax: number;
  declare private readonly spinMsMin: number;
  /** `traffic`: something came, and the rings have not been found empty since. `spin` and `answer` poll, `until` then. */
  private phase: 'none' | 'traffic' | 'spin' | 'answer' = 'none';
  private until = 0;
  /** Asks that are slept through after polling for one was in vain, and how many of them are left. */
  private asksUnpolled = 0;
  private asksUnpolledLeft = 0;
  /** When the rings were first found empty. */
  private idleSince = 0;
  private pausesAreShort = false;
  private lostInARow = 0;
  /** The same where pauses are short, since the last rest. */
  private lostWhereShort = 0;
  private paidInARow = 0;
  private pausesInVain = 0;

  constructor(doorbell: Doorbell, options: PollingOptions) {
    const chosen = { ...POLLING_DEFAULTS, ...options };
    this.doorbell = doorbell;
    this.cores = integerOption('cores', chosen.cores, 1, 4096);
    this.spinMsMax = integerOption('spinMicrosMax', chosen.spinMicrosMax, 0, 10_000) / 1000;
    this.spinMsMin = integerOption('spinMicrosMin', chosen.spinMicrosMin, 0, 10_000) / 1000;
  }

  /** Whether `polls` may say yes: else the clock need not be read. */
  get isDue(): boolean {
    return this.phase !== 'none';
  }

  awakened(now: number): void {
    this.phase = 'none';
    const pause = now - this.idleSince;
    this.pausesAreShort = pause < this.spinMsMax + WAKE_MS;
    if (pause > REST_MS) this.lostWhereShort = 0;
  }

  /**
   * Whether a sleeping node polls for the answer to this ask, which saves one of two wake-ups. Where that is in vain, since the
   * handler takes a while or has to run on this processor, it does so ever more seldom.
   */
  triesAsk(): boolean {
    if (this.asksUnpolledLeft === 0) return this.spinMsMax > 0;
    this.asksUnpolledLeft--;
    return false;
  }

  awaitAnswer(now: number): void {
    this.phase = 'answer';
    this.until = now + WAKE_MS + this.spinMsMax;
  }

  /** Something has come. */
  found(): void {
    if (this.phase === 'answer') this.asksUnpolled >>= 1;
    else if (this.phase === 'spin') {
      this.spinsPaid++;
      this.paidInARow++;
      this.lostInARow = 0;
      this.lostWhereShort = 0;
      this.pausesAreShort = true;
    }
    this.phase = 'traffic';
  }

  /** The rings are empty, and polling `isDue`. @returns whether to poll them now */
  polls(now: number): boolean {
    if (this.phase !== 'traffic') return true;
    this.idleSince = now;
    if (!this.maySpin()) return false;
    this.phase = 'spin';
    this.until = now + this.spinMs();
    return true;
  }

  /** Nothing has come, in a turn that began to poll at this time if it did. @returns false where the node should sleep */
  goesOn(polledAt: number): boolean {
    if (this.phase === 'answer') {
      if (polledAt < this.until && this.hasCore()) return true;
      this.asksUnpolled = Math.min(2 * this.asksUnpolled + 1, ASKS_UNPOLLED_MAX);
      this.asksUnpolledLeft = this.asksUnpolled;
    } else if (this.phase === 'spin') {
      if (polledAt < this.until) return true;
      this.spinsLost++;
      this.lostInARow++;
      if (this.pausesAreShort) this.lostWhereShort++;
      this.paidInARow = 0;
    }
    this.phase = 'none';
    return false;
  }

  private maySpin(): boolean {
    if (this.spinMsMax === 0) return false;
    const pays = this.pausesAreShort
      ? this.lostWhereShort < LOST_SPINS_WHERE_SHORT_MAX
      : this.lostInARow < LOST_SPINS_MAX;
    const pausesPerSpin = this.pausesAreShort ? SHORT_PAUSES_PER_SPIN : LONG_PAUSES_PER_SPIN;
    if (!pays && ++this.pausesInVain % pausesPerSpin !== 0) return false;
    return this.hasCore();
  }

  private spinMs(): number {
    if (!this.pausesAreShort) return this.spinMsMin;
    const isLong = this.lostInARow % LOST_SPINS_PER_LONG_SPIN === LOST_SPINS_PER_LONG_SPIN - 1;
    return isLong || this.paidInARow >= PAID_SPINS_FOR_LONG_SPIN ? this.spinMsMax * LONG_SPIN_FACTOR : this.spinMsMax;
  }

  private hasCore(): boolean {
    return this.doorbell.busyNodes() <= this.cores;
  }
}
