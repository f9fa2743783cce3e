import type { AnomalyName } from './isolation-level.ts';
import type { Key } from './transaction.ts';

/**
 * Why one transaction must precede another.
 *
 * - `ww`: the later one wrote the next version.
 * - `wr`: the later one read the earlier one's write.
 * - `rw`: the later one overwrote the version that the earlier one read (an anti-dependency).
 * - `process`: one process ran them in this order.
 * - `realtime`: the earlier one returned before the later one was invoked.
 */
export type DependencyKind = 'ww' | 'wr' | 'rw' | 'process' | 'realtime';

/** One edge of a dependency cycle. */
export interface Step {
  /** The zero-based index of the earlier transaction. */
  readonly from: number;
  /** The zero-based index of the later transaction. */
  readonly to: number;
  /** The kind of dependency. */
  readonly kind: DependencyKind;
  /** A human-readable explanation. It calls the transaction at index 0 `T1`. */
  readonly because: string;
}

/** An isolation anomaly found by `checkListAppend`. */
export interface Anomaly {
  /** The kind of anomaly. */
  readonly name: AnomalyName;
  /** The zero-based indices of the transactions involved. */
  readonly transactions: readonly number[];
  /** A human-readable explanation. It calls the transaction at index 0 `T1`. */
  readonly explanation: string;
  /** The affected key, for anomalies that involve a single key. */
  readonly key?: Key;
  /** The edges in order, for anomalies that are cycles. */
  readonly cycle?: readonly Step[];
}
