/** Validation of options and arguments. */

import { preview, type TroupeError, truncate } from '@troupe/protocol';
import { actorError } from '../errors.ts';

/** Checks that a value is an object and not an array. @throws TROUPE_OPTION_INVALID */
export function mustBeObject(option: string, value: unknown): void {
  if (typeof value !== 'object' || value === null || Array.isArray(value) || ArrayBuffer.isView(value))
    throw optionInvalid(option, 'an object of options', value);
}

/** @throws TROUPE_OPTION_INVALID */
export function mustBeFunction(what: string, value: unknown): void {
  if (typeof value !== 'function') throw optionInvalid(what, 'a function', value);
}

/** Checks that a value is an `AbortSignal` or undefined. @throws TROUPE_OPTION_INVALID */
export function mustBeSignal(signal: unknown): void {
  if (signal !== undefined && !(signal instanceof AbortSignal)) throw optionInvalid('signal', 'an AbortSignal', signal);
}

/** @throws TROUPE_OPTION_INVALID unless `timeout` is 0 or more. */
export function mustBeTimeout(name: string, timeout: unknown): void {
  if (typeof timeout !== 'number' || !(timeout >= 0)) throw optionInvalid(name, '0 ms or more, or Infinity', timeout);
}

/** @throws TROUPE_OPTION_INVALID */
export function mustBeOneOf(option: string, got: string, expected: readonly string[]): void {
  if (!expected.includes(got)) throw optionInvalid(option, `one of ${expected.join(', ')}`, got);
}

/** Rejects unknown option names, so that a misspelled option is not silently ignored. @throws TROUPE_OPTION_INVALID */
export function mustHaveOnly(what: string, options: object, known: readonly string[]): void {
  mustBeObject(`the options of ${what}`, options);
  for (const name of Object.keys(options))
    if (!known.includes(name))
      throw optionInvalid(`the options of ${what}`, known.length === 0 ? 'none' : `among ${known.join(', ')}`, name);
}

/** Creates a TROUPE_OPTION_INVALID error with the message "Expected `option` to be `expected`, got `got`." */
export function optionInvalid(option: string, expected: string, got: unknown): TroupeError {
  const message = `Expected ${option} to be ${expected}, got ${described(got)}.`;
  return actorError('TROUPE_OPTION_INVALID', message, { option, expected });
}

/** Describes a value briefly for an error message. */
export function described(value: unknown): string {
  if (typeof value === 'object' && value !== null) return Array.isArray(value) ? 'a list' : 'an object';
  return typeof value === 'string' ? `'${truncate(value, 200)}'` : preview(value);
}
