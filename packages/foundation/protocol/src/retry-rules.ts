/**
 * The retry rules of durable work: backoff, timeouts that span restarts, and work that crashes its thread. Sagas,
 * queues and workflows share them. Times are in ticks.
 */
import { pauseAfter } from './backoff.ts';

/** The timeout and retries of an action or a compensation. Times are in ticks. */
export interface RetryPolicy {
  /** How long one attempt may take. `Infinity` disables the timeout. */
  readonly timeout: number;
  /** The number of failed attempts after which the orchestrator gives up. */
  readonly attempts: number;
  /** The delay starts at `min` and is multiplied by `factor` up to `max`. `jitter` is the fraction that is random. */
  readonly backoff: { readonly min: number; readonly max: number; readonly factor: number; readonly jitter: number };
}

/** What a restart must know about the current attempt. Store it before the attempt begins. */
export interface AttemptProgress {
  /** When the attempt may begin, or 0 for as soon as possible. It is `null` while the attempt is in flight. */
  readonly retryAt: number | null;
  /** How much of its timeout the attempt has used. Time in which it was not running does not count. */
  readonly spent: number;
  /** How many crashes in a row have interrupted the attempt. */
  readonly crashes: number;
  /** Whether no other suspect was started together with it. */
  readonly isAlone: boolean;
}

/** The progress of an attempt that has just begun. */
export const FIRST_PROGRESS: AttemptProgress = { retryAt: null, spent: 0, crashes: 0, isAlone: false };

/** The times that govern attempts after a restart. */
export interface RecoveryTiming {
  /** The least time that a repeated attempt gets, and the least time between two writes of its progress. */
  readonly timeoutMin: number;
  /** How long suspects wait after a restart. */
  readonly suspectDelay: number;
  /** An attempt that has run for this long did not cause the earlier crashes. */
  readonly probation: number;
}

/** In milliseconds. The delay keeps repeated crashes within a thread's default limit of 5 exits in 10 seconds. */
export const RECOVERY_TIMING: RecoveryTiming = { timeoutMin: 1_000, suspectDelay: 3_000, probation: 30_000 };

/** The number of values that the random part of a delay is drawn from. */
export const JITTER_STEPS = 1_024;

const SUSPECT_CRASHES = 2;
const PARKING_CRASHES = 4;

/** Returns the delay after a number of failed attempts. `draw` is an integer below `JITTER_STEPS`. */
export function retryDelay({ backoff }: RetryPolicy, failures: number, draw: number): number {
  return Math.ceil(pauseAfter(backoff, failures - 1) * (1 - (backoff.jitter * draw) / JITTER_STEPS));
}

/** Returns the rest of a stored delay. It never exceeds the policy's delay, even if the clock was set back. */
export function delayLeft(policy: RetryPolicy, failures: number, retryAt: number, now: number): number {
  return Math.max(0, Math.min(retryAt - now, retryDelay(policy, failures, 0)));
}

/** Counts a crash that interrupted an attempt. Returns `null` if the attempt causes the crashes and must be parked. */
export function afterCrash(progress: AttemptProgress): AttemptProgress | null {
  const crashes = progress.crashes + 1;
  return progress.isAlone && crashes >= PARKING_CRASHES ? null : { ...progress, crashes, isAlone: false };
}

/** Returns whether an attempt may be the cause of the crashes. A suspect waits for `suspectDelay` and for its group. */
export function isSuspect({ crashes }: AttemptProgress): boolean {
  return crashes >= SUSPECT_CRASHES;
}

/**
 * Chooses the suspects that run first: half of those with the most crashes. The others run once these have ended or
 * passed their probation. Each further crash thus halves the group, until the cause runs alone.
 */
export function firstSuspects<T>(suspects: readonly T[], crashesOf: (suspect: T) => number): T[] {
  const most = suspects.reduce((max, suspect) => Math.max(max, crashesOf(suspect)), 0);
  const likeliest = suspects.filter((suspect) => crashesOf(suspect) === most);
  return likeliest.slice(0, Math.ceil(likeliest.length / 2));
}
