/** The range of the pauses between attempts. @units milliseconds */
export interface PauseRange {
  readonly min: number;
  readonly max: number;
}

/** Returns the pause after `previous`, which is 0 before the first. Pauses double from `min` up to `max`. */
export function nextPause({ min, max }: PauseRange, previous: number): number {
  return Math.min(Math.max(min, 2 * previous), max);
}
