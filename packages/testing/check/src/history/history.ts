/**
 * A history records the operations that clients invoked and the results that they saw. Events are ordered only by their
 * index. Timestamps are not used, because events with equal timestamps would lose their order.
 */

/** Identifies a client that runs one operation at a time. */
export type Process = number | string;

/**
 * How an operation completed.
 *
 * - `ok`: it took effect and returned its output.
 * - `fail`: it did not take effect and never will.
 * - `info`: indeterminate. It may take effect at any time after its invocation, or never. This includes operations that
 * never completed.
 */
export type Outcome = 'ok' | 'fail' | 'info';

/** An invocation together with its completion. */
export interface Operation<Input = unknown, Output = unknown> {
  /** The zero-based position among all operations, in invocation order. */
  readonly index: number;
  /** The client that invoked the operation. */
  readonly process: Process;
  /** The request. */
  readonly input: Input;
  /** Whether the operation took effect. */
  readonly outcome: Outcome;
  /** The result. Undefined unless the outcome is `ok`. */
  readonly output: Output | undefined;
  /** The index of the invocation event. */
  readonly invoked: number;
  /**
   * The index of the completion event, or undefined if there is none. An operation may still take effect after an
   * `info` event.
   */
  readonly completed: number | undefined;
}

/** The input of every checker. Create one with `HistoryRecorder`, `historyOf` or `readHistory`. */
export interface History<Input = unknown, Output = unknown> {
  /** All operations, in invocation order. */
  readonly operations: readonly Operation<Input, Output>[];
  /** The number of events. Event indices range from 0 to `eventCount - 1`. */
  readonly eventCount: number;
}

/** The invocation or completion of an operation. See `Outcome` for the completion types. */
export type HistoryEvent<Input = unknown, Output = unknown> =
  | { readonly type: 'invoke'; readonly process: Process; readonly input: Input }
  | { readonly type: 'ok'; readonly process: Process; readonly output: Output }
  | { readonly type: 'fail'; readonly process: Process }
  | { readonly type: 'info'; readonly process: Process };

/** The input format of the built-in models and of operations read from Jepsen files. */
export interface Call {
  /** The name of the operation, such as `read`, `cas` or `enqueue`. */
  readonly f: string;
  /** Selects one of several independent objects. */
  readonly key?: string | number;
  /** The argument, or an array of arguments. */
  readonly value?: unknown;
}
