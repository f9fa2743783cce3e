import type { ErrorCode } from '@troupe/protocol';

/** The error codes of this package, with their meaning and remedy. */
export const RING_ERRORS = {
  TROUPE_RING_ARGUMENT:
    'A key, position, count, member or option of a hash ring has the wrong type or is out of range. Correct the value that the message names.',
  TROUPE_RING_DUPLICATE_MEMBER: 'Two members of a hash ring have the same id. Give each member its own id.',
  TROUPE_RING_EMPTY: 'A key was looked up in a hash ring that has no members. Add a member first.',
} as const satisfies Readonly<Record<ErrorCode, string>>;
