import { optionInvalid } from '@troupe/actors';

/** The longest delay or period: ten years. */
export const DURATION_MAX: number = 3_650 * 24 * 3_600_000;

/** Rounds a delay up. A delay that has passed becomes 0. @throws TROUPE_OPTION_INVALID */
export function checkedDelay(delay: number): number {
  if (!Number.isFinite(delay) || delay > DURATION_MAX)
    throw optionInvalid('delay', 'a number of milliseconds, up to ten years', delay);
  return Math.max(0, Math.ceil(delay));
}
