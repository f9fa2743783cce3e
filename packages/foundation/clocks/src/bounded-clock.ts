/** A clock with bounded uncertainty, modelled on Spanner's TrueTime. */
import { assertOption, type NodeId, type Ticks } from '@troupe/protocol';
import { type Clock, isNodeId, MALFORMED, type Order } from './clock.ts';

/** A time range that contains the true time. Both ends are inclusive. @units ticks */
export interface Interval {
  readonly earliest: number;
  readonly latest: number;
}

/** Options for `boundedClock`. */
export interface BoundedOptions {
  /**
   * The maximum rate at which the local clock gains or loses time.
   *
   * @units parts per million
   * @default 200
   */
  readonly driftPerMillionMax: number;
  /**
   * The maximum error of the local clock before its first synchronisation.
   *
   * @units ticks
   * @default 7
   */
  readonly uncertaintyTicks: Ticks;
}

/** The default values of `BoundedOptions`. The drift is the one that Spanner assumes. */
export const BOUNDED_DEFAULTS: BoundedOptions = { driftPerMillionMax: 200, uncertaintyTicks: 7 as Ticks };

/** The state of a `boundedClock` on one node. */
export interface BoundedState {
  readonly self: NodeId;
  readonly driftPerMillionMax: number;
  /** The local time of the last synchronisation, or of the first reading. It is `undefined` before either. */
  syncedAt: number | undefined;
  /** The midpoint of the reference interval minus the local time, at the last synchronisation. */
  correction: number;
  /** Half the width of the interval at the last synchronisation. */
  uncertainty: number;
}

/** A timestamp from a `boundedClock`: an interval and the node that read it. */
export interface BoundedStamp extends Interval {
  readonly node: NodeId;
}

/**
 * Creates a clock whose timestamps are intervals that contain the true time. The interval widens at the maximum drift
 * rate until the next call to `synchronise`. Waiting for `commitWait` gives an order that agrees with real time,
 * without sending any message.
 *
 * The local clock may drift but must not jump, so use a monotonic one. After a jump, intervals are wrong by the size of
 * the jump until the next synchronisation.
 *
 * @paper Corbett et al.: Spanner, Google's globally distributed database (OSDI 2012), §3, §4.2; Marzullo: Maintaining
 * the time in a distributed system (1984)
 * @throws TROUPE_CORE_OPTIONS if an option is out of range.
 */
export function boundedClock(options: Partial<BoundedOptions> = {}): Clock<BoundedState, BoundedStamp> {
  const { driftPerMillionMax, uncertaintyTicks } = { ...BOUNDED_DEFAULTS, ...options };
  assertOption(
    driftPerMillionMax >= 0 && driftPerMillionMax < 1e6,
    'driftPerMillionMax to be at least 0 and less than 1000000',
    driftPerMillionMax,
  );
  assertOption(
    uncertaintyTicks >= 0 && uncertaintyTicks < Number.POSITIVE_INFINITY,
    'uncertaintyTicks to be a finite, non-negative number',
    uncertaintyTicks,
  );
  return {
    name: 'bounded-clock',
    init: (self) => ({ self, driftPerMillionMax, syncedAt: undefined, correction: 0, uncertainty: uncertaintyTicks }),
    tick: (state, now) => ({ ...intervalAt(state, now), node: state.self }),
    refusal(_state, stamp) {
      const { earliest, latest, node } = (stamp ?? {}) as Partial<BoundedStamp>;
      const isInterval = Number.isFinite(earliest) && Number.isFinite(latest) && Number(earliest) <= Number(latest);
      return isInterval && isNodeId(node) ? undefined : MALFORMED;
    },
    receive: (state, _stamp, now) => ({ ...intervalAt(state, now), node: state.self }),
    compare: compareIntervals,
  };
}

/** Returns the interval that contains the true time when the local clock reads `now`. This is TrueTime's `TT.now()`. */
export function intervalAt(state: BoundedState, now: number): Interval {
  state.syncedAt ??= now;
  const { correction, uncertainty } = state;
  const synced = state.syncedAt + correction;
  const shown = now - state.syncedAt;
  const drift = state.driftPerMillionMax / 1e6;
  // True elapsed time is the local elapsed time divided by the clock's rate, which is between 1 − ρ and 1 + ρ.
  const [ifFast, ifSlow] = [shown / (1 + drift), shown / (1 - drift)];
  return {
    earliest: synced - uncertainty + Math.min(ifFast, ifSlow),
    latest: synced + uncertainty + Math.max(ifFast, ifSlow),
  };
}

/**
 * Resets the uncertainty from a time server's answer.
 *
 * @param now The local time.
 * @param reference An interval that contains the true time at local time `now`.
 * @throws TROUPE_CORE_OPTIONS if a value is not finite or the interval's ends are reversed.
 */
export function synchronise(state: BoundedState, now: number, reference: Interval): void {
  const { earliest, latest } = reference;
  assertOption(Number.isFinite(now), 'now to be a finite number', now);
  // An infinite end would make the state NaN, and commit wait would stop working.
  assertOption(
    earliest <= latest && Number.isFinite(latest - earliest),
    'an interval with finite ends and earliest <= latest',
    [earliest, latest],
  );
  state.syncedAt = now;
  state.correction = (earliest + latest) / 2 - now;
  state.uncertainty = (latest - earliest) / 2;
}

/** Returns whether time `t` has definitely passed. This is TrueTime's `TT.after(t)`. */
export const isAfter = (state: BoundedState, t: number, now: number): boolean => intervalAt(state, now).earliest > t;

/** Returns whether time `t` is definitely in the future. This is TrueTime's `TT.before(t)`. */
export const isBefore = (state: BoundedState, t: number, now: number): boolean => intervalAt(state, now).latest < t;

/**
 * Returns the number of local ticks to wait until `stamp` has definitely passed. If a write becomes visible only after
 * this wait, its timestamp is earlier than the true time of anything that observes it, on any node.
 */
export function commitWait(state: BoundedState, stamp: Interval, now: number): number {
  const { earliest } = intervalAt(state, now);
  if (earliest > stamp.latest) return 0;
  // Allow for a local clock that runs fast.
  return Math.round((stamp.latest - earliest) * (1 + state.driftPerMillionMax / 1e6)) + 1;
}

/** Compares two timestamps. Different timestamps whose intervals overlap are `'concurrent'`. */
export function compareIntervals(a: BoundedStamp, b: BoundedStamp): Order {
  if (a.latest < b.earliest) return 'before';
  if (b.latest < a.earliest) return 'after';
  const isSame = a.node === b.node && a.earliest === b.earliest && a.latest === b.latest;
  return isSame ? 'equal' : 'concurrent';
}
