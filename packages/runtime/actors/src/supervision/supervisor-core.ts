/**
 * A supervisor's decisions as pure functions: given the children in start order and the child that ended, which to stop
 * and which to start. Modelled on OTP's `supervisor` (`restart/2`, `add_restart/1`).
 *
 * This module uses no actors and no clock. The caller executes each plan in order, and reports a failed start as
 * another end of that child.
 */

import { pauseAfter } from '@troupe/protocol/internal';
import type { Choose, Milliseconds } from '../host/host.ts';
import { isAbnormal, type StopReason } from '../lifecycle/reason.ts';
import type { Backoff, ChildPolicy, SupervisionPolicy } from './policy.ts';

/** The fields of a child that decisions depend on. */
export interface SupervisedChild {
  readonly policy: ChildPolicy;
  /** The number of consecutive restarts, for the backoff. */
  attempts: number;
  /** When the child was last started. */
  startedAt: Milliseconds;
  /** The child was told to stop permanently. */
  readonly isDiscarded: boolean;
}

/**
 * Stop the children in `stop`, remove those in `forget`, wait for `delay`, and start those in `start`, each in the
 * order given.
 */
export interface Restart<C> {
  readonly do: 'restart';
  readonly stop: readonly C[];
  readonly forget: readonly C[];
  readonly start: readonly C[];
  readonly delay: Milliseconds;
}

export type Plan<C> =
  /** Remove the child and do nothing else. */
  | { readonly do: 'forget' }
  | Restart<C>
  /** The restart limit is exceeded: stop all children and fail the supervisor. */
  | { readonly do: 'escalate'; readonly restarts: number }
  /** A significant child has ended: stop all children and shut the supervisor down. */
  | { readonly do: 'shutdown' };

export interface SupervisorState {
  readonly policy: SupervisionPolicy;
  /** The times of the restarts within the period, oldest first. There are at most `intensity + 1`. */
  restarts: Milliseconds[];
}

export const supervisorState = (policy: SupervisionPolicy): SupervisorState => ({ policy, restarts: [] });

/**
 * Decides what to do when a child ends. `children` is in start order and includes the child.
 *
 * @param isCounted whether a restart counts towards the restart limit
 */
export function onChildEnd<C extends SupervisedChild>(
  state: SupervisorState,
  children: readonly C[],
  child: C,
  reason: StopReason,
  now: Milliseconds,
  choose: Choose,
  isCounted = true,
): Plan<C> {
  if (!mustRestart(child.policy, reason)) return onEndOfItsOwn(state, children, child);
  if (isCounted && !addRestart(state, now)) return { do: 'escalate', restarts: state.restarts.length };
  child.attempts = now - child.startedAt > state.policy.period ? 1 : child.attempts + 1;
  const delay = backoffDelay(child.policy.backoff, child.attempts, choose);
  return restartOf(affected(state.policy.strategy, children, child), delay, child);
}

/** Plans the restart of a group. @param ended the child whose end caused it, if any */
export function restartOf<C extends SupervisedChild>(group: readonly C[], delay: Milliseconds, ended?: C): Restart<C> {
  const others = group.filter((other) => other !== ended);
  return {
    do: 'restart',
    stop: others.toReversed(),
    // As in OTP, a temporary child is never restarted, even if it was stopped because of a sibling.
    forget: others.filter((other) => other.policy.restart === 'temporary'),
    start: group.filter((other) => other === ended || other.policy.restart !== 'temporary'),
    delay,
  };
}

export function mustRestart(policy: ChildPolicy, reason: StopReason): boolean {
  return policy.restart === 'permanent' || (policy.restart === 'transient' && isAbnormal(reason));
}

function onEndOfItsOwn<C extends SupervisedChild>(state: SupervisorState, children: readonly C[], child: C): Plan<C> {
  const { autoShutdown } = state.policy;
  if (!child.policy.significant || autoShutdown === 'never') return { do: 'forget' };
  if (autoShutdown === 'any-significant') return { do: 'shutdown' };
  const isLast = !children.some((other) => other !== child && other.policy.significant && !other.isDiscarded);
  return { do: isLast ? 'shutdown' : 'forget' };
}

function affected<C>(strategy: SupervisionPolicy['strategy'], children: readonly C[], child: C): readonly C[] {
  if (strategy === 'one-for-one') return [child];
  return strategy === 'one-for-all' ? children : children.slice(children.indexOf(child));
}

/** Counts a restart. Returns false if there are now more than `intensity` within `period`. */
export function addRestart(state: SupervisorState, now: Milliseconds): boolean {
  const { intensity, period } = state.policy;
  state.restarts = state.restarts.filter((at) => now - at <= period);
  state.restarts.push(now);
  return state.restarts.length <= intensity;
}

/** Resolution of the random part of a delay. */
const JITTER_STEPS = 1_000;

/** Returns an exponential delay. Jitter only shortens it, so `max` is never exceeded. `attempt` starts at 1. */
export function backoffDelay(backoff: Backoff, attempt: number, choose: Choose): Milliseconds {
  const full = pauseAfter(backoff, attempt - 1);
  if (full === 0 || backoff.jitter === 0) return full;
  return full * (1 - (backoff.jitter * choose('backoff', JITTER_STEPS)) / JITTER_STEPS);
}
