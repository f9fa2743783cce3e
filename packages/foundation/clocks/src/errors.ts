import type { ErrorCode } from '@troupe/protocol';

/** The error codes of `@troupe/clocks`, each with its meaning and remedy. */
export const CLOCK_ERRORS = {
  TROUPE_CLOCK_BACKWARD:
    'The clock moved back by more than `backwardMax`, so new ids could repeat earlier ones. Wait until the clock catches up, or use another machine id.',
  TROUPE_CLOCK_FULL:
    'Merging a timestamp would make a vector or matrix clock track too many nodes. Remove nodes that have left, with `raiseFloor` for a vector clock or `forgetNode` for a matrix clock.',
  TROUPE_CLOCK_RANGE:
    'The time is outside the range that an id can hold. Check the clock. For Snowflake ids, correct `epoch` or increase `timeBits`.',
  TROUPE_ID_MALFORMED: 'The value is not a valid id of this kind. The message describes the expected format.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

/** Describes a value of any type or size briefly, for an error message. */
export function shown(value: unknown): string {
  const type = typeof value;
  return type === 'object' || type === 'function' ? type : `${type} ${String(value).slice(0, 64)}`;
}
