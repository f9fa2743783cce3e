/** Errors of nodes that run on worker threads. */

import { TroupeError } from '@troupe/protocol';

/** The error codes of this package, each with its cause and remedy. */
export const THREAD_ERRORS = {
  TROUPE_NODE_START:
    'A node could not start. Check the cause of the error, which is usually a module loader, a worker option, or an operating system limit on threads.',
  TROUPE_NODE_VERSION:
    'This version of Node.js is too old, or the runtime is Deno. Install the version of Node.js that the message names.',
  TROUPE_NODE_CALL:
    'A node did not answer a control call in time because it hung or exited. Check the log for that node.',
  TROUPE_SYSTEM_IN_NODE:
    'A node loaded a module that calls createSystem(). Move the actors to a separate module, or call createSystem() only if isMainThread is true.',
} as const satisfies Record<`TROUPE_${string}`, string>;

/** The error codes that this package throws. */
export type ThreadErrorCode = keyof typeof THREAD_ERRORS | 'TROUPE_NODE_UNKNOWN' | 'TROUPE_NODE_DOWN';

/** Creates a `TroupeError` with one of this package's codes. */
export function threadError(
  code: ThreadErrorCode,
  message: string,
  data: Readonly<Record<string, unknown>> = {},
  cause?: unknown,
): TroupeError {
  return new TroupeError(code, message, cause === undefined ? { data } : { data, cause });
}
