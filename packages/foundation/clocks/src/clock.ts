/** The interface that all clocks implement, and the limits on their counters. */
import type { NodeId, Ticks } from '@troupe/protocol';

/** The order of two events according to their timestamps. */
export type Order = 'before' | 'after' | 'equal' | 'concurrent';

/**
 * A clock that timestamps a node's events and merges the timestamps that it receives.
 *
 * The clock itself is stateless. Its state is plain data, so it can be cloned and inspected along with a core's state.
 * Timestamps are plain data too, and share no objects with the state.
 */
export interface Clock<State, Stamp> {
  /** The name used in traces and errors. */
  readonly name: string;
  /** Creates the clock's state for node `self`. */
  init(self: NodeId): State;
  /** Timestamps a local event, such as a send. `now` is the node's physical time in ticks, and may jump. */
  tick(state: State, now: Ticks): Stamp;
  /**
   * Validates an untrusted timestamp from a peer. Returns `undefined` if it is acceptable, or else a constant string
   * with the reason for rejecting it.
   */
  refusal(state: State, stamp: unknown, now: Ticks): string | undefined;
  /** Merges a received timestamp that has passed `refusal`, and returns the timestamp of the receive event. */
  receive(state: State, stamp: Stamp, now: Ticks): Stamp;
  /** Compares two timestamps. Only vector and matrix clocks capture the happened-before relation exactly. */
  compare(a: Stamp, b: Stamp): Order;
}

/** The maximum value of a logical counter. */
export const COUNTER_MAX = 2 ** 52;
/**
 * The largest received counter that is merged. A larger one is accepted but not merged, so that a bad timestamp cannot
 * push a clock to `COUNTER_MAX`, where it stops ordering events. The headroom lasts 300 days at 10 million events per
 * second.
 */
export const COUNTER_MERGED_MAX = COUNTER_MAX - 2 ** 48;

/** Returns whether `value` is an integer from 0 to `COUNTER_MAX`. */
export function isCounter(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 0 && value <= COUNTER_MAX;
}

/** Increments a counter. It saturates at `COUNTER_MAX`, after which it no longer orders events. */
export const nextCount = (count: number): number => Math.min(count + 1, COUNTER_MAX);

/** Returns the larger of two counters, but ignores `other` if it exceeds `COUNTER_MERGED_MAX`. */
export const mergeCounts = (known: number, other: number): number =>
  other > known && other <= COUNTER_MERGED_MAX ? other : known;

export function isNodeId(value: unknown): value is NodeId {
  return typeof value === 'string' && value.length > 0 && value.length <= NODE_ID_LENGTH_MAX;
}

/** The maximum length of a node id in a timestamp. */
export const NODE_ID_LENGTH_MAX = 256;

export const orderOf = (difference: number): Order => (difference < 0 ? 'before' : difference > 0 ? 'after' : 'equal');

export const MALFORMED = 'a malformed stamp';
