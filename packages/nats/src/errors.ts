/** Errors of a system that is part of a cluster. */

import { TroupeError } from '@troupe/protocol';

/** The error codes of this package, each with its cause and remedy. */
export const CLUSTER_ERRORS = {
  TROUPE_NATS_SERVER:
    'A test could not start nats-server. Install it, or read the end of its log in the error message.',
} as const satisfies Record<`TROUPE_${string}`, string>;

/** Creates a `TroupeError` with one of this package's codes. */
export function clusterError(
  code: keyof typeof CLUSTER_ERRORS,
  message: string,
  data: Readonly<Record<string, unknown>> = {},
): TroupeError {
  return new TroupeError(code, message, { data });
}
