import type { Call, Operation } from '../history/history.ts';

/** A consistency violation: the operations involved and how they are related. */
export interface Violation<Name extends string> {
  /** The kind of violation. */
  readonly name: Name;
  /** The operations that contradict each other. The offending operation is last. */
  readonly operations: readonly Operation<Call>[];
  /** One sentence for each step from the first operation to the last. */
  readonly because: readonly string[];
  /** A human-readable description of the whole violation. */
  readonly explanation: string;
}
