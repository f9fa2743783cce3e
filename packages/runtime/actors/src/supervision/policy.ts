/** Supervision options and their defaults, modelled on OTP's `supervisor`. */

import { preview } from '@troupe/protocol';
import { mustBeObject, mustBeOneOf, mustHaveOnly, optionInvalid } from '../diagnostics/option.ts';
import type { Milliseconds } from '../host/host.ts';

/**
 * Which children a supervisor restarts when one of them fails.
 *
 * - `one-for-one`: only the failed child.
 * - `one-for-all`: all children.
 * - `rest-for-one`: the failed child and those started after it.
 */
export type Strategy = 'one-for-one' | 'one-for-all' | 'rest-for-one';
/**
 * When a child is restarted. A child that is stopped with `stop(ref)` is never restarted.
 *
 * - `permanent`: whenever it ends, even if it stops itself.
 * - `transient`: only if it fails or is killed.
 * - `temporary`: never.
 */
export type RestartType = 'permanent' | 'transient' | 'temporary';
/**
 * Whether a supervisor shuts down when its `significant` children end by themselves and are not restarted.
 *
 * - `never`: it keeps running.
 * - `any-significant`: it shuts down when any of them ends.
 * - `all-significant`: it shuts down when the last of them ends.
 */
export type AutoShutdown = 'never' | 'any-significant' | 'all-significant';

/** How an actor, or the system, supervises its children. */
export interface SupervisionOptions {
  /**
   * Which children to restart when one fails.
   *
   * @default 'one-for-one'
   */
  readonly strategy?: Strategy;
  /**
   * The most restarts allowed within `period`. One more fails the supervisor with TROUPE_RESTART_INTENSITY.
   *
   * @default 1 for an actor, 10 for the system
   */
  readonly intensity?: number;
  /**
   * The window in which restarts are counted, in milliseconds.
   *
   * @default 5000
   */
  readonly period?: Milliseconds;
  /**
   * Whether the supervisor shuts down when its `significant` children end.
   *
   * @default 'never'
   */
  readonly autoShutdown?: AutoShutdown;
}

/** Exponential backoff between restarts. */
export interface BackoffOptions {
  /**
   * The delay before the first restart, in milliseconds. With 0, restarts are never delayed.
   *
   * @default 0
   */
  readonly min?: Milliseconds;
  /**
   * The longest delay, in milliseconds.
   *
   * @default 30000, or `min` if that is greater
   */
  readonly max?: Milliseconds;
  /**
   * The factor by which the delay grows with each consecutive restart.
   *
   * @default 2
   */
  readonly factor?: number;
  /**
   * The largest fraction, from 0 to 1, by which each delay is randomly shortened.
   *
   * @default 0.2
   */
  readonly jitter?: number;
}

/** The options of `spawn` that control how the new actor is supervised. */
export interface ChildOptions {
  /**
   * When the actor is restarted.
   *
   * @default 'transient'
   */
  readonly restart?: RestartType;
  /**
   * How many milliseconds the actor may take for the messages that were sent before a stop, and again to stop before it
   * is killed. `'infinity'` waits without a limit. `'kill'` ends the actor immediately, without its `stopped` hook.
   *
   * @default 5000
   */
  readonly shutdown?: Milliseconds | 'infinity' | 'kill';
  /**
   * Whether this actor counts for its supervisor's `autoShutdown`. A `permanent` actor cannot be significant.
   *
   * @default false
   */
  readonly significant?: boolean;
  /** Delays restarts. By default, an actor restarts immediately. */
  readonly backoff?: BackoffOptions;
}

export type SupervisionPolicy = Required<SupervisionOptions>;
/** Backoff options with all defaults filled in. */
export type Backoff = Required<BackoffOptions>;
/** A child's supervision options with the defaults filled in. */
export type ChildPolicy = Required<ChildOptions> & { readonly backoff: Backoff };

export const SUPERVISION_DEFAULTS: SupervisionPolicy = {
  strategy: 'one-for-one',
  intensity: 1,
  period: 5_000,
  autoShutdown: 'never',
};
export const BACKOFF_DEFAULTS: Backoff = { min: 0, max: 30_000, factor: 2, jitter: 0.2 };
export const CHILD_DEFAULTS: ChildPolicy = {
  restart: 'transient',
  shutdown: 5_000,
  significant: false,
  backoff: BACKOFF_DEFAULTS,
};

/** @throws TROUPE_OPTION_INVALID */
export function supervisionPolicy(options: SupervisionOptions = {}): SupervisionPolicy {
  const defaults = SUPERVISION_DEFAULTS;
  mustBeObject('supervision', options);
  mustHaveOnly('supervision', options, Object.keys(defaults));
  const {
    strategy = defaults.strategy,
    intensity = defaults.intensity,
    period = defaults.period,
    autoShutdown = defaults.autoShutdown,
  } = options;
  const policy = { strategy, intensity, period, autoShutdown };
  mustBeOneOf('supervision.strategy', policy.strategy, ['one-for-one', 'one-for-all', 'rest-for-one']);
  mustBeOneOf('supervision.autoShutdown', policy.autoShutdown, ['never', 'any-significant', 'all-significant']);
  if (!Number.isInteger(policy.intensity) || policy.intensity < 0)
    throw optionInvalid('supervision.intensity', 'a non-negative integer', policy.intensity);
  if (typeof policy.period !== 'number' || !(policy.period > 0))
    throw optionInvalid('supervision.period', 'a positive number of milliseconds', policy.period);
  return policy;
}

/** @throws TROUPE_OPTION_INVALID */
export function childPolicy(options: ChildOptions | undefined): ChildPolicy {
  if (options === undefined) return CHILD_DEFAULTS;
  const { restart, shutdown, significant, backoff } = options;
  // Most spawns set none of these options, so they share one policy object.
  if (restart === undefined && shutdown === undefined && significant === undefined && backoff === undefined)
    return CHILD_DEFAULTS;
  const policy = {
    restart: restart ?? CHILD_DEFAULTS.restart,
    shutdown: shutdown ?? CHILD_DEFAULTS.shutdown,
    significant: significant ?? false,
    backoff: backoffPolicy(backoff),
  };
  mustBeOneOf('restart', policy.restart, ['permanent', 'transient', 'temporary']);
  if (
    typeof policy.shutdown === 'number'
      ? !(policy.shutdown >= 0)
      : policy.shutdown !== 'infinity' && policy.shutdown !== 'kill'
  ) {
    throw optionInvalid('shutdown', "milliseconds, 'infinity' or 'kill'", policy.shutdown);
  }
  if (policy.significant && policy.restart === 'permanent')
    throw optionInvalid('significant', 'false for a permanent child, which is always restarted', true);
  return policy;
}

/** Validates backoff options and fills in the defaults. @throws TROUPE_OPTION_INVALID */
export function backoffPolicy(
  options: BackoffOptions | undefined,
  defaults = BACKOFF_DEFAULTS,
  name = 'backoff',
): Backoff {
  if (options === undefined) return defaults;
  mustBeObject(name, options);
  mustHaveOnly(name, options, Object.keys(BACKOFF_DEFAULTS));
  const { min = defaults.min, max = typeof min === 'number' ? Math.max(min, defaults.max) : min } = options;
  const { factor = defaults.factor, jitter = defaults.jitter } = options;
  const backoff = { min, max, factor, jitter };
  const areNumbers = Object.values(backoff).every((value) => typeof value === 'number');
  if (!(areNumbers && min >= 0 && max >= min && factor >= 1 && jitter >= 0 && jitter <= 1))
    throw optionInvalid(name, 'numbers with 0 ≤ min ≤ max, factor ≥ 1 and jitter from 0 to 1', preview(backoff));
  return backoff;
}
