/**
 * Checks the Node.js version. npm only warns about an unsupported one, and the resulting errors do not name the cause.
 */

import { threadError } from '../errors.ts';

/** Matches `engines` in the packed manifests. */
const MAJOR_LEAST = 26;

export const isSupported = (version: string): boolean => Number.parseInt(version, 10) >= MAJOR_LEAST;

/**
 * Checks that the Node.js version is supported.
 *
 * @throws TROUPE_NODE_VERSION if it is too old, or if the runtime is Deno.
 */
export function mustBeSupported(version: string = process.versions.node): void {
  const { deno } = process.versions;
  // Deno reports a supported version of Node.js, but lacks APIs that every system needs, such as the clock's.
  if (deno !== undefined)
    throw threadError(
      'TROUPE_NODE_VERSION',
      `Troupe does not run on Deno (${deno}). Run the program with Node.js ${MAJOR_LEAST} or later.`,
      { version, deno },
    );
  if (isSupported(version)) return;
  throw threadError(
    'TROUPE_NODE_VERSION',
    `Troupe needs Node.js ${MAJOR_LEAST} or later, but this is ${version}. Install a newer version, or run the program with \`npx node@${MAJOR_LEAST} FILE\`.`,
    { version },
  );
}
