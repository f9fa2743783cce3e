/** Makes the path in a TROUPE_VALUE_REFUSED error the same for local and remote receivers. */

import { isTroupeError, TroupeError } from '@troupe/protocol';

/**
 * For a value that was rejected inside a wrapper, replaces the path prefix `inside` with the value's own name, `root`.
 */
export function fromRoot(error: unknown, inside: string, root: string): unknown {
  if (!isTroupeError(error, 'TROUPE_VALUE_REFUSED')) return error;
  const { path } = error.data;
  if (typeof path !== 'string' || !path.startsWith(inside)) return error;
  const seen = root + path.slice(inside.length);
  return new TroupeError(
    error.code,
    error.message.replace(` at ${inside}`, () => ` at ${root}`),
    { data: { ...error.data, path: seen }, ...(error.cause === undefined ? {} : { cause: error.cause }) },
  );
}
