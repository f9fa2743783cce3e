/** Physical clocks: a model of a drifting clock, and a `Clock` that uses local time alone. */
import { assertOption, type NodeId, type Ticks } from '@troupe/protocol';
import { type Clock, isCounter, isNodeId, MALFORMED, orderOf } from './clock.ts';

/** Models a physical clock as C(t) = αt + β, where α is its rate and β is its offset. */
export interface PhysicalModel {
  /** The drift, α − 1. @units parts per million */
  readonly driftPerMillion: number;
  /** The offset β at time 0. @units ticks */
  readonly offset: number;
}

/** Returns the reading of a modelled clock at true time `t`. @units ticks, not rounded */
export function readPhysical({ driftPerMillion, offset }: PhysicalModel, t: number): number {
  return t + (t * driftPerMillion) / 1e6 + offset;
}

/**
 * Returns the true time that a modelled clock takes to advance by `ticks`.
 *
 * @throws TROUPE_CORE_OPTIONS if the drift is so negative that the clock does not advance.
 */
export function physicalDuration({ driftPerMillion }: PhysicalModel, ticks: number): number {
  assertOption(driftPerMillion > -1e6, 'driftPerMillion to be greater than -1000000', driftPerMillion);
  return ticks / (1 + driftPerMillion / 1e6);
}

/** The state of a `physicalClock` on one node. */
export interface PhysicalState {
  readonly self: NodeId;
}

/** A timestamp from a `physicalClock`: a local time and the node that read it. */
export interface PhysicalStamp {
  readonly at: number;
  readonly node: NodeId;
}

/**
 * A clock that uses local time alone, as a baseline. With clock skew, an effect can be timestamped before its cause.
 */
export const physicalClock: Clock<PhysicalState, PhysicalStamp> = {
  name: 'physical-clock',
  init: (self) => ({ self }),
  tick: ({ self }, now: Ticks) => ({ at: now, node: self }),
  refusal(_state, stamp) {
    const { at, node } = (stamp ?? {}) as Partial<PhysicalStamp>;
    return isCounter(at) && isNodeId(node) ? undefined : MALFORMED;
  },
  receive: ({ self }, _stamp, now) => ({ at: now, node: self }),
  compare: (a, b) => (a.at === b.at && a.node !== b.node ? 'concurrent' : orderOf(a.at - b.at)),
};
