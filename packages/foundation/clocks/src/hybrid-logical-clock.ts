/** The hybrid logical clock (HLC). */
import { assertOption, compareIds, type NodeId, type Ticks } from '@troupe/protocol';
import { type Clock, isCounter, isNodeId, MALFORMED, type Order, orderOf } from './clock.ts';

/** The maximum value of an HLC counter, which has 16 bits as in the paper. */
export const HLC_COUNTER_MAX = 65_535;

/** The state of a `hybridLogicalClock` on one node. `l` and `c` are those of its latest timestamp. */
export interface HybridState {
  readonly self: NodeId;
  l: number;
  c: number;
  /** How far the physical clock has jumped back. It is 0 if the clock is within ε of `l`. @units ticks */
  behind: number;
}

/** A timestamp from a `hybridLogicalClock`. */
export interface HybridStamp {
  /** The greatest physical time that the node had seen. @units ticks */
  readonly l: number;
  /** A counter that orders events with the same `l`. */
  readonly c: number;
  readonly node: NodeId;
}

/** Options for `hybridLogicalClock`. */
export interface HybridOptions {
  /**
   * The maximum amount (ε) by which another node's clock may be ahead of this one.
   *
   * @units ticks
   * @default 500
   */
  readonly offsetTicksMax: Ticks;
}

/** The default values of `HybridOptions`. */
export const HYBRID_DEFAULTS: HybridOptions = { offsetTicksMax: 500 as Ticks };

/**
 * Creates a hybrid logical clock. It orders events like a Lamport clock, and stays within ε of physical time, where ε
 * is the maximum clock skew. A timestamp more than ε ahead is rejected, so one bad clock cannot drag the others
 * forward.
 *
 * If the physical clock jumps back, `l` holds still and `c` keeps counting until it catches up. After a jump of more
 * than ε, received timestamps are checked against the time that the clock would show without the jump. That correction
 * ends once the physical clock is within ε of `l` again, even if only because time passed without any message.
 *
 * Unlike in the paper, `l` advances by one tick when `c` would exceed `HLC_COUNTER_MAX`. Timestamps thus stay ordered
 * and fit in 64 bits.
 *
 * @paper Kulkarni, Demirbas et al.: Logical physical clocks and consistent snapshots in globally distributed databases
 * (2014)
 * @throws TROUPE_CORE_OPTIONS if `offsetTicksMax` is not a non-negative integer.
 */
export function hybridLogicalClock(options: Partial<HybridOptions> = {}): Clock<HybridState, HybridStamp> {
  const { offsetTicksMax } = { ...HYBRID_DEFAULTS, ...options };
  assertOption(isCounter(offsetTicksMax), 'offsetTicksMax to be a non-negative integer', offsetTicksMax);
  /** A received timestamp can put `l` at most ε ahead of physical time, plus one tick if its counter overflows. */
  const aheadMax = offsetTicksMax + 1;
  const behindAt = ({ l, behind }: HybridState, now: number): number => {
    const ahead = l - now;
    if (ahead <= aheadMax) return 0;
    return ahead - behind <= aheadMax ? behind : ahead;
  };
  return {
    name: 'hybrid-logical-clock',
    init: (self) => ({ self, l: 0, c: 0, behind: 0 }),
    tick(state, now) {
      state.behind = behindAt(state, now);
      if (now > state.l) set(state, now, 0);
      else advance(state);
      return { l: state.l, c: state.c, node: state.self };
    },
    refusal(state, stamp, now) {
      const { l, c, node } = (stamp ?? {}) as Partial<HybridStamp>;
      if (!isCounter(l) || !isCounter(c) || c > HLC_COUNTER_MAX || !isNodeId(node)) return MALFORMED;
      const isAhead = l - (now + behindAt(state, now)) > offsetTicksMax;
      return isAhead ? 'a stamp further ahead than clocks may be apart' : undefined;
    },
    receive(state, { l, c }, now) {
      state.behind = behindAt(state, now);
      if (now > state.l && now > l) set(state, now, 0);
      else {
        if (l > state.l) set(state, l, c);
        else if (l === state.l && c > state.c) state.c = c;
        advance(state);
      }
      return { l: state.l, c: state.c, node: state.self };
    },
    compare: compareHybrid,
  };
}

/** Orders timestamps totally: by `l`, then by `c`, then by node id. */
export function compareHybrid(a: HybridStamp, b: HybridStamp): Order {
  return orderOf(a.l - b.l || a.c - b.c || compareIds(a.node, b.node));
}

function set(state: HybridState, l: number, c: number): void {
  state.l = l;
  state.c = c;
}

function advance(state: HybridState): void {
  if (state.c < HLC_COUNTER_MAX) state.c++;
  else set(state, state.l + 1, 0);
}
