/**
 * The rest of an event after a kill inside a file call. The call throws, so `catch` and `finally` still run, unlike in
 * a real process. If that code has an effect, the run is no longer a possible one and ends without a verdict.
 */
import { inspect } from 'node:util';

/** Cleanup attempts a few file changes. More than this number suggests a loop that ends only when one succeeds. */
const CHANGES_MAX = 20;
const IN_FULL = { depth: null, maxArrayLength: null, maxStringLength: null, customInspect: false } as const;

export const NO_VERDICT =
  'Some runs ended early without a verdict: after a kill inside a synchronous file call, a catch or finally block changed observed, kept writing or could not be simulated.';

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
