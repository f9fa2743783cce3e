/**
 * Sizes for tests that repeat one scenario. `npm test` runs a part of the repetitions. The full form of
 * `npm run test:long` also runs every test file that imports this module, with all of them.
 */

const IS_FULL = process.env['TROUPE_LONG'] === 'full';

/** Returns the number of seeds or random cases to run: `full`, or a quarter of it in `npm test`. */
export function repetitions(full: number): number {
  return IS_FULL ? full : Math.ceil(full / 4);
}

/** Returns all points of a sweep, such as the times of a kill, or every third one in `npm test`. */
export function sweep<T>(points: readonly T[]): readonly T[] {
  return IS_FULL ? points : points.filter((_, index) => index % 3 === 0);
}

/** Returns all values, or only the first and the last in `npm test`. */
export function extremes<T>(values: readonly T[]): readonly T[] {
  return IS_FULL ? values : values.filter((_, index) => index === 0 || index === values.length - 1);
}

/** Returns all values, or only those that `isKept` selects in `npm test`. */
export function subset<T>(
  values: readonly T[],
  isKept: (value: T, index: number, all: readonly T[]) => boolean,
): readonly T[] {
  return IS_FULL ? values : values.filter(isKept);
}
