/**
 * Decides whether a node with empty rings keeps polling, and for how long. Polling avoids the latency of sleeping and
 * being woken.
 *
 * A node polls only after traffic, and only while there are no more awake nodes than CPU cores. It polls longer if the
 * last gap in traffic was short, and rarely if gaps are long and recent polling found nothing. A sleeping node also
 * polls for the reply to its own ask.
 *
 * A leader takes part in every hop from a client to a follower and back, and only one of those two is awake at a time.
 * It therefore polls until its next request, and they sleep unless each has a CPU core. That saves two of four wake-ups.
 *
 * Times are milliseconds on the clock of the `Pump`, which does the polling.
 */
import { AWAKE, type Doorbell, LEADING } from './doorbell.ts';
import { integerOption } from './option.ts';

export interface PollingOptions {
  /** The maximum number of awake nodes at which polling is allowed. */
  readonly cores: number;
  /** How long to poll after a short gap (max) and after a long one (min). A maximum of 0 disables polling. */
  readonly spinMicrosMax?: number;
  readonly spinMicrosMin?: number;
}

const POLLING_DEFAULTS = { spinMicrosMax: 50, spinMicrosMin: 20 } as const;

/** The round-trip wake-up latency. It is included in the gaps that a sleeping node measures, but not when polling. */
const WAKE_MS = 0.15;
/** A gap longer than this may separate two bursts of traffic. Each of its milliseconds earns another spin. */
const REST_MS = 5;
/** With long gaps, after LOST_SPINS_MAX unsuccessful spins only one gap in LONG_PAUSES_PER_SPIN is polled. */
const LOST_SPINS_MAX = 4;
const LONG_PAUSES_PER_SPIN = 8;
/**
 * If gaps are short but polling still fails, waking takes longer than a spin, and two nodes wake each other for every
 * message. An occasional longer spin catches the reply, after which both nodes keep polling.
 */
const LOST_SPINS_PER_LONG_SPIN = 16;
const LONG_SPIN_FACTOR = 6;
/**
 * If eight long spins fail too, the other node probably has no CPU while this one polls. The machine may be busy, or have
 * fewer CPUs than it reports. Polling would then delay the reply, so only one gap in SHORT_PAUSES_PER_SPIN is polled.
 *
 * A success earns only the spins up to the next long one. On a busy machine, a spin also succeeds now and then because
 * the other node has preempted this one.
 */
const LOST_SPINS_WHERE_SHORT_MAX = 8 * LOST_SPINS_PER_LONG_SPIN;
const SHORT_PAUSES_PER_SPIN = 64;
/**
 * After this many successful spins in a row, spin longer: a gap is then more likely the peer's GC than the end of
 * traffic.
 */
const PAID_SPINS_FOR_LONG_SPIN = 32;
/** How long a leader polls after a request. It covers two wake-ups, and the work of a follower and a client. */
const LEAD_MS = 1;
/** A leader counts twice, its client may not have fallen asleep yet, and some requests wake a second follower. */
const LEADER_EXTRA_NODES = 3;
const SKIPPED_MAX = 1_023;

/** Skips exponentially more attempts while they fail. */
class Backoff {
  private skipped = 0;
  private left = 0;

  tries(): boolean {
    if (this.left === 0) return true;
    this.left--;
    return false;
  }

  succeeded(): void {
    this.skipped >>= 1;
  }

  failed(): void {
    this.left = this.skipped = Math.min(2 * this.skipped + 1, SKIPPED_MAX);
  }
}

export class Polling {
  /** The numbers of spins that found work and that did not. */
  spinsPaid = 0;
  spinsLost = 0;
  declare private readonly doorbell: Doorbell;
  declare private readonly cores: number;
  declare private readonly spinMsMax: number;
  declare private readonly spinMsMin: number;
  /**
   * `traffic`: work arrived and the rings have not been empty since. `spin` and `answer`: polling until the time
   * `until`. `lead`: polling until `leadsUntil`.
   */
  private phase: 'none' | 'traffic' | 'spin' | 'answer' | 'lead' = 'none';
  private until = 0;
  private readonly asks = new Backoff();
  private readonly leads = new Backoff();
  /** When the node stops polling as a leader, or 0 if it does not. */
  private leadsUntil = 0;
  /** When the rings were first found empty. */
  private idleSince = 0;
  private pausesAreShort = false;
  private lostInARow = 0;
  /** Unsuccessful spins during short gaps, minus those that successes and long gaps have earned. */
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

  /** Whether `polls` could return `true`. If not, the caller can skip reading the clock. */
  get isDue(): boolean {
    return this.phase !== 'none';
  }

  awakened(now: number): void {
    this.phase = 'none';
    const pause = now - this.idleSince;
    this.pausesAreShort = pause < this.spinMsMax + WAKE_MS;
    if (pause > REST_MS) this.earnSpins(Math.min(pause, LOST_SPINS_WHERE_SHORT_MAX) | 0);
  }

  /**
   * Returns whether a sleeping node should poll for the reply to an ask, which saves one of two wake-ups. It backs off
   * exponentially if that fails, as it does when the handler is slow or needs this CPU.
   */
  triesAsk(): boolean {
    return this.asks.tries() && this.spinMsMax > 0;
  }

  awaitAnswer(now: number): void {
    this.phase = 'answer';
    this.until = now + WAKE_MS + this.spinMsMax;
  }

  /** Called when a leader has passed a request on to its followers. It backs off if the next request comes too late. */
  awaitQuorum(now: number): void {
    if (this.leadsUntil !== 0) this.leads.succeeded();
    else if (this.cores > 1 && this.spinMsMax > 0 && this.leads.tries()) this.doorbell.set(LEADING);
    else return;
    this.leadsUntil = now + LEAD_MS;
  }

  /** Records that work has arrived. */
  found(): void {
    if (this.phase === 'answer') this.asks.succeeded();
    else if (this.phase === 'spin') {
      this.spinsPaid++;
      this.paidInARow++;
      this.lostInARow = 0;
      this.earnSpins(LOST_SPINS_PER_LONG_SPIN);
      this.pausesAreShort = true;
    }
    this.phase = 'traffic';
  }

  /** Called when the rings are empty and `isDue` is set. @returns whether to poll now. */
  polls(now: number): boolean {
    if (this.phase !== 'traffic') return true;
    this.idleSince = now;
    if (this.leadsUntil !== 0) {
      this.phase = 'lead';
      return true;
    }
    if (!this.maySpin()) return false;
    this.phase = 'spin';
    this.until = now + this.spinMs();
    return true;
  }

  /**
   * Called after a turn that found nothing, with the time that it began polling. @returns `false` if the node should
   * sleep.
   */
  shouldContinue(polledAt: number): boolean {
    if (this.phase === 'answer') {
      if (polledAt < this.until && this.hasCore()) return true;
      this.asks.failed();
    } else if (this.phase === 'lead') {
      if (polledAt < this.leadsUntil && this.doorbell.busyNodes() <= this.cores + LEADER_EXTRA_NODES) return true;
      this.leads.failed();
      this.leadsUntil = 0;
      this.doorbell.set(AWAKE);
    } else if (this.phase === 'spin') {
      if (polledAt < this.until) return true;
      this.spinsLost++;
      this.lostInARow++;
      if (this.pausesAreShort && this.lostWhereShort < LOST_SPINS_WHERE_SHORT_MAX) this.lostWhereShort++;
      this.paidInARow = 0;
    }
    this.phase = 'none';
    return false;
  }

  private earnSpins(count: number): void {
    this.lostWhereShort = Math.max(0, this.lostWhereShort - count);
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
