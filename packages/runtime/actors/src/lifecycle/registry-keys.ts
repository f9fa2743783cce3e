/** Validates the `name` and `offer` options of `spawn`, and the same values in lookups. */

import { optionInvalid } from '../diagnostics/option.ts';

/** @throws TROUPE_OPTION_INVALID */
export function checkName(name: unknown): void {
  if (typeof name !== 'string' || name === '') throw optionInvalid('a name', 'a non-empty string', name);
}

/** Returns the receptionist key for a definition or a string. @throws TROUPE_OPTION_INVALID */
export function offerKey(what: { readonly key: string } | string): string {
  const key = typeof what === 'object' && what !== null ? what.key : what;
  if (typeof key !== 'string' || key === '')
    throw optionInvalid('the offer key', 'a definition or a non-empty string', what);
  return key;
}
