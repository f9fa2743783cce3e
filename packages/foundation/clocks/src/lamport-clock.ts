/** Lamport's logical clock. */
import { compareIds, type NodeId } from '@troupe/protocol';
import { type Clock, isCounter, isNodeId, MALFORMED, mergeCounts, nextCount, type Order, orderOf } from './clock.ts';

/** The state of a `lamportClock` on one node. */
export interface LamportState {
  readonly self: NodeId;
  time: number;
}

/** A timestamp from a `lamportClock`. */
export interface LamportStamp {
  readonly time: number;
  readonly node: NodeId;
}

/**
 * A Lamport clock. If event e happened before event f, then e has the smaller timestamp. The converse does not hold.
 * Ties are broken by node id, which orders all events totally.
 *
 * @paper Lamport: Time, clocks, and the ordering of events in a distributed system (CACM 1978)
 */
export const lamportClock: Clock<LamportState, LamportStamp> = {
  name: 'lamport-clock',
  init: (self) => ({ self, time: 0 }),
  tick: (state) => ({ time: (state.time = nextCount(state.time)), node: state.self }),
  refusal(_state, stamp) {
    const { time, node } = (stamp ?? {}) as Partial<LamportStamp>;
    return isCounter(time) && isNodeId(node) ? undefined : MALFORMED;
  },
  receive(state, { time }) {
    state.time = nextCount(mergeCounts(state.time, time));
    return { time: state.time, node: state.self };
  },
  compare: compareLamport,
};

/** Orders timestamps totally: by time, then by node id. */
export function compareLamport(a: LamportStamp, b: LamportStamp): Order {
  return orderOf(a.time - b.time || compareIds(a.node, b.node));
}
