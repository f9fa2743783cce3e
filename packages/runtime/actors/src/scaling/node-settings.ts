/** The options of `system.addNode` and `system.removeNode`. */

import type { Milliseconds } from '../host/host.ts';
import type { Redelivery } from '../nodes/node-lives.ts';
import type { BackoffOptions } from '../supervision/policy.ts';

/** Options of `system.addNode`. They have the same meanings and defaults as in the `nodes` option of `createSystem`. */
export interface AddNodeOptions {
  /** The `resourceLimits` of the worker thread. */
  readonly resourceLimits?: {
    readonly maxYoungGenerationSizeMb?: number | undefined;
    readonly maxOldGenerationSizeMb?: number | undefined;
    readonly codeRangeSizeMb?: number | undefined;
    readonly stackSizeMb?: number | undefined;
  };
  /** The most restarts within `restartPeriod`. */
  readonly restarts?: number;
  /** The time window for `restarts`. */
  readonly restartPeriod?: Milliseconds;
  /** The delay before a failed restart is retried. */
  readonly backoff?: BackoffOptions;
  /** How long the node's event loop may be blocked before the node is terminated. */
  readonly hangTimeout?: Milliseconds | false;
  /** Which tells are redelivered after the node restarts. */
  readonly redeliver?: Redelivery;
}

/** Options of `system.removeNode`. */
export interface RemoveNodeOptions {
  /**
   * The limit in milliseconds for handling queued messages, and again for stopping the actors.
   *
   * @default the system's `drainTimeout`
   */
  readonly timeout?: Milliseconds;
  /** Interrupts the running handlers and drops the messages, without an error. `stopped` hooks still run. */
  readonly discard?: boolean;
}
