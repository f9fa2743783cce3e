/** The events that `system.onEvent` reports. */

import type { Milliseconds } from '../host/host.ts';
import type { StopReason } from '../lifecycle/reason.ts';
import type { ActorRef, Ref } from '../send/ref.ts';

/** @internal */
type Of<R> =
  | { readonly type: 'started'; readonly actor: R }
  | { readonly type: 'stopped'; readonly actor: R; readonly reason: StopReason }
  /**
   * An actor failed. `in` names the handler or hook, or is `'supervision'` (restart limit exceeded) or `'restart'`
   * (restart failed).
   */
  | { readonly type: 'failed'; readonly actor: R; readonly error: unknown; readonly in: string }
  | { readonly type: 'restarted'; readonly actor: R; readonly reason: StopReason }
  /** A supervisor is shutting down because a significant child stopped. See `autoShutdown`. */
  | { readonly type: 'auto-shutdown'; readonly actor: R; readonly child: R; readonly reason: StopReason }
  /** An actor did not stop in time. Messages that its handler still sends are dropped. */
  | { readonly type: 'revoked'; readonly actor: R }
  /**
   * `busy`: a batch of `messages`, ending with `handler`, blocked the node. `elapsed`: an async handler was slow to
   * settle.
   */
  | {
      readonly type: 'slow';
      readonly actor: R;
      readonly milliseconds: number;
      readonly messages: number;
      readonly measured: 'busy' | 'elapsed';
      readonly handler: string;
    }
  /** Actors are deadlocked, each waiting for a reply from the next. */
  | { readonly type: 'deadlock'; readonly path: readonly string[] }
  /** A node is being terminated, but its thread is still in a native call. */
  | { readonly type: 'node-lingers'; readonly node: string; readonly reason: string }
  | { readonly type: 'node-up'; readonly node: string }
  /**
   * A node exited. If `restarts` is true, it restarts after `delay` milliseconds. `lost` is the number of messages that
   * were lost with it.
   */
  | {
      readonly type: 'node-down';
      readonly node: string;
      readonly reason: string;
      readonly lost: number;
      readonly restarts: boolean;
      readonly delay: Milliseconds;
    };

export type KernelEvent = Of<ActorRef>;
/**
 * An event about an actor or a node, as reported by `system.onEvent`. `started` and `stopped` are reported only for
 * actors on the main node.
 */
export type SystemEvent = Of<Ref<unknown>> & { readonly node: string };
