/** What every request of a handle can be given. It is checked where it is given: requests of many callers go together. */
import { mustBeObject, mustBeSignal, mustHaveOnly, optionInvalid } from '@troupe/actors';

export interface RequestOptions {
  /** Milliseconds; 0 or more, or Infinity. Default 10,000. */
  readonly timeout?: number;
  readonly signal?: AbortSignal;
}

export const TIMEOUT_DEFAULT = 10_000;

/**
 * @param others names that this request knows beside the usual ones
 * @throws TROUPE_OPTION_INVALID
 */
export function checkRequestOptions(what: string, options: RequestOptions, others: readonly string[] = []): void {
  if (typeof options !== 'object' || options === null) mustBeObject(`the options of ${what}`, options);
  for (const name in options) {
    if (name === 'timeout' || name === 'signal') continue;
    mustHaveOnly(what, options, ['timeout', 'signal', ...others]);
    break;
  }
  const { timeout, signal } = options;
  // What is no number would compare to nothing: neither its own request would ever end, nor those that go with it.
  if (timeout !== undefined && !(typeof timeout === 'number' && timeout >= 0))
    throw optionInvalid('timeout', '0 ms or more, or Infinity', timeout);
  mustBeSignal(signal);
}
