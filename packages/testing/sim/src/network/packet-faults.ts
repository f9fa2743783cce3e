/**
 * Chooses the faults of connections. The value 0 of every choice, and the absence of choices in the fault-free phase,
 * let a schedule replay that was saved before the choice existed.
 */
import type { Environment } from '../processes/environment.ts';
import type { FaultLimits } from '../processes/fault-limits.ts';
import { FaultAct, PACKET_FAULT } from '../world/acts.ts';

/** A fault hits one packet in this many. Each run chooses an entry for each kind of fault, and 0 disables it. */
const FAULT_INTERVALS = [0, 100, 15];
/** Each run chooses a budget of resets and stalls per second. A rate per packet alone would starve a chatty protocol. */
const BUDGETS = [Number.POSITIVE_INFINITY, 0.25, 0.25, 0.5, 0.5, 0.5, 1, 1, 2, 4];
const INITIAL_BUDGET = 2;
/** One packet in this many is split, in the runs that split packets. */
const SPLIT_INTERVAL = 3;

type Fault = 'connection reset' | 'connection stalled';

export class PacketFaults {
  /** How often each kind of fault occurred. */
  readonly counts: Record<string, number> = {};
  private readonly environment: Environment;
  private readonly limits: FaultLimits['connections'];
  private intervals: (readonly [Fault, interval: number])[] | undefined = undefined;
  private budget: number | undefined = undefined;
  private spent = 0;
  /** Undefined until the first connection. */
  private isSplitting: boolean | undefined = undefined;

  constructor(environment: Environment, limits: FaultLimits['connections']) {
    this.environment = environment;
    this.limits = limits;
  }

  /** Whether a read may return part of a write, or several writes. */
  get movesBoundaries(): boolean {
    return this.isSplitting === true && !this.environment.isHealed;
  }

  onConnect(): void {
    const { world, isHealed } = this.environment;
    if (this.isSplitting !== undefined || isHealed || !this.limits.splits) return;
    this.isSplitting = false;
    // An event of its own, so that the shrinker can remove it.
    const begin = new FaultAct('TCP writes are split and joined', undefined, () => void (this.isSplitting = true));
    if (world.choose('split writes', 2) === 1) world.at(world.now, begin);
  }

  /** Chooses the fault of a packet, if any. */
  draw(route: string): Fault | undefined {
    const { world, isHealed } = this.environment;
    if (isHealed) return undefined;
    const enable = (fault: Fault, isAllowed: boolean) =>
      [fault, FAULT_INTERVALS[isAllowed ? world.choose(`rate of ${fault}`, FAULT_INTERVALS.length) : 0] ?? 0] as const;
    this.intervals ??= [
      enable('connection reset', this.limits.resets),
      enable('connection stalled', this.limits.stallMax > 0),
    ].filter(([, interval]) => interval > 0);
    if (this.intervals.length === 0) return undefined;
    this.budget ??= BUDGETS[world.choose('budget of packet faults', BUDGETS.length)] as number;
    if (this.spent + 1 > INITIAL_BUDGET + (this.budget * (world.now + 1)) / 1_000) return undefined;
    const hit = this.intervals.find(
      ([fault, interval]) => world.choose(`${PACKET_FAULT}${route}: ${fault}`, interval) === interval - 1,
    );
    if (hit !== undefined) this.spent++;
    return hit?.[0];
  }

  /** Chooses how many bytes of a packet are read before the rest. 0 leaves it whole. */
  drawSplit(length: number): number {
    const { world } = this.environment;
    if (!this.movesBoundaries || length < 2 || world.choose('split', SPLIT_INTERVAL) !== 1) return 0;
    this.count('write split');
    return 1 + world.choose('split at', length - 1);
  }

  /** Chooses whether a connection stays half open after a power loss. Otherwise a proxy or router closes it. */
  drawHalfOpen(): boolean {
    const { world, isHealed } = this.environment;
    const isHalfOpen = !isHealed && this.limits.halfOpen && world.choose('half open', 2) === 1;
    if (isHalfOpen) this.count('connection half open');
    return isHalfOpen;
  }

  count(fault: string): void {
    this.counts[fault] = (this.counts[fault] ?? 0) + 1;
  }
}
