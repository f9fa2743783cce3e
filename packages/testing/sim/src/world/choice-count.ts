/** Validates the `n` that test code passes to `choose`. An invalid one would produce a result such as NaN. */
import { simError } from '../errors.ts';

/** The maximum number of alternatives, limited by the generator's 32 bits. */
const CHOICES_MAX = 2 ** 32;

/** @throws TROUPE_SIM_DEFINITION */
export function checkChoiceCount(n: number): void {
  if (Number.isSafeInteger(n) && n >= 1 && n <= CHOICES_MAX) return;
  throw simError(
    'TROUPE_SIM_DEFINITION',
    `Expected the n of choose() to be an integer from 1 to ${CHOICES_MAX}, got ${String(n)}.`,
  );
}
