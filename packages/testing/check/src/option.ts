/** The error for an option whose value is not one of the allowed values. */

import { TroupeError } from '@troupe/protocol';

export function unknownOption(option: string, known: readonly string[], got: unknown): TroupeError {
  return new TroupeError(
    'TROUPE_CHECK_OPTIONS',
    `Expected ${option} to be one of ${known.join(', ')}, got ${String(got)}.`,
    {
      data: { option },
    },
  );
}
