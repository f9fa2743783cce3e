/** Stop reasons, modelled on OTP's exit reasons, and the signals that carry them. */

import type { Ref } from '../send/ref.ts';

/** Why an actor stopped or restarted. */
export interface StopReason {
  /**
   * - `normal`: the actor stopped itself.
   * - `shutdown`: the actor was told to stop, and stopped in order.
   * - `error`: the actor failed.
   * - `killed`: the actor did not stop in time, or its node exited.
   */
  readonly kind: 'normal' | 'shutdown' | 'error' | 'killed';
  /** The error that caused the failure or the kill, if any. */
  readonly error?: unknown;
}

export const NORMAL: StopReason = { kind: 'normal' };
export const SHUTDOWN: StopReason = { kind: 'shutdown' };
export const KILLED: StopReason = { kind: 'killed' };

export const isAbnormal = (reason: StopReason): boolean => reason.kind === 'error' || reason.kind === 'killed';

/** The signal that a monitor receives when the monitored actor has stopped. */
export interface Down {
  /** The monitored actor. */
  readonly ref: Ref<unknown>;
  /** Why it stopped. */
  readonly reason: StopReason;
}

/** The signal that an actor receives when a linked actor has failed or stopped. */
export interface Exit {
  /** The linked actor. */
  readonly ref: Ref<unknown>;
  /** Why its incarnation ended. */
  readonly reason: StopReason;
}
