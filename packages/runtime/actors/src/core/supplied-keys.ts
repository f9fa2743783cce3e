/**
 * Private keys that the program has supplied are left out of a snapshot, because it can supply them again. A restored
 * member takes no part until its service has sent it the complete options.
 */
import { Refusal } from '../errors.ts';

/** @internal The kind of the request `{ kind, options }` that completes a restored member. */
export const SUPPLY_KEYS = 'troupe/supply-keys';

export function keysMissing(group: string): Error {
  return new Refusal(
    `The members of '${group}' were restored from a snapshot, which does not have their private keys. Start the service again with the same keys.`,
  );
}
