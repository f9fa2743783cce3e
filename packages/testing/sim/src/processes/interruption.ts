/**
 * The rest of an event after a kill inside a file call. The call throws, so `catch` and `finally` still run, unlike in
 * a real process. If that code has an effect, the run is no longer a possible one and ends without a verdict.
 *
 * A change to a closure variable cannot be seen, so a later violation must be confirmed by a control run. That run makes
 * the same choices, but the last interrupted call changes the disk before it throws. The same `catch` runs in both. If
 * only the first run fails, the cause is the state of the disk.
 */
import { inspect } from 'node:util';

/** Cleanup attempts a few file changes. More than this number suggests a loop that ends only when one succeeds. */
const CHANGES_MAX = 20;
const IN_FULL = { depth: null, maxArrayLength: null, maxStringLength: null, customInspect: false } as const;

export const NO_VERDICT =
  'Some runs ended early without a verdict: after a kill inside a synchronous file call, a catch or finally block may have changed the result.';

/** A kill or a power loss that has been drawn for a file call. */
export interface FileCallFault {
  /** Whether the call makes all of its changes first, as in a control run. */
  readonly isLate: boolean;
  inject(): void;
}

export class Interruption {
  /** The file changes that the dead process has attempted. */
  changes = 0;
  private readonly observed: unknown;
  private readonly before: string;

  constructor(observed: unknown) {
    this.observed = observed;
    this.before = inspect(observed, IN_FULL);
  }

  get isRetrying(): boolean {
    return this.changes > CHANGES_MAX;
  }

  get hasEffect(): boolean {
    return this.isRetrying || inspect(this.observed, IN_FULL) !== this.before;
  }
}
