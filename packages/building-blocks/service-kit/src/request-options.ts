/** The options of every request. They are validated per call, because many callers' requests share a batch. */
import { mustBeObject, mustBeSignal, mustHaveOnly, optionInvalid } from '@troupe/actors';
import { checkCaller } from './caller-checks.ts';

/** The options that every request of a handle accepts. */
export interface RequestOptions {
  /**
   * How long to keep trying, in milliseconds. It may be 0 or Infinity.
   *
   * @default 10000
   */
  readonly timeout?: number;
  /** Ends the wait. A command that was already sent may still be applied. */
  readonly signal?: AbortSignal;
}

/** The default timeout of a request. @units milliseconds */
export const TIMEOUT_DEFAULT = 10_000;

/**
 * Validates the options of the request named `what`, and rejects it if the calling code was abandoned.
 *
 * @param others the names of further options that this request accepts
 * @throws TROUPE_OPTION_INVALID, TROUPE_REVOKED
 */
export function checkRequestOptions(what: string, options: RequestOptions, others: readonly string[] = []): void {
  checkCaller(options?.signal);
  checkReleaseOptions(what, options, others);
}

/** Like `checkRequestOptions`, for a request that releases something. Abandoned code may still make it. */
export function checkReleaseOptions(what: string, options: RequestOptions, others: readonly string[] = []): void {
  if (typeof options !== 'object' || options === null) mustBeObject(`the options of ${what}`, options);
  for (const name in options) {
    if (name === 'timeout' || name === 'signal') continue;
    mustHaveOnly(what, options, ['timeout', 'signal', ...others]);
    break;
  }
  const { timeout, signal } = options;
  // NaN compares false with everything, so neither this request nor its batch would ever time out.
  if (timeout !== undefined && !(typeof timeout === 'number' && timeout >= 0))
    throw optionInvalid('timeout', '0 ms or more, or Infinity', timeout);
  mustBeSignal(signal);
}
