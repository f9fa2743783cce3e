/** The limits of a run, and the checks of the values that it stores. */

import { optionInvalid } from '@troupe/actors';
import { encodeValue } from '@troupe/entity/extension';
import { isTroupeError } from '@troupe/protocol';
import { workflowError } from './errors.ts';

const VALUE_BYTES_MAX = 2 ** 18;
const THROWN_BYTES_MAX = 2 ** 14;
const NAME_LENGTH_MAX = 128;
/** In UTF-8. The ids of all pending children must fit in the state of their parent. */
const ID_BYTES_MAX = 512;
/** About 300 years, in milliseconds. */
export const DELAY_MAX = 1e13;
/** The most operations that a run waits for at a time. */
export const PENDING_MAX = 1_000;
/** The most operations and events of a run, and the most bytes in their values. */
export const HISTORY_MAX = { entries: 10_000, bytes: 2 ** 25 } as const;

/** Encodes an input, an event or a result. @throws TROUPE_VALUE_REFUSED, TROUPE_WORKFLOW_TOO_LARGE */
export function encode(what: string, value: unknown): Uint8Array {
  try {
    const bytes = encodeValue('payload', value);
    if (bytes.length <= VALUE_BYTES_MAX) return bytes;
  } catch (error) {
    if (!isTroupeError(error, 'TROUPE_ENTITY_TOO_LARGE')) throw error;
  }
  const message = `Cannot store ${what}: it has more than ${VALUE_BYTES_MAX} bytes. Store the data elsewhere, and pass a reference.`;
  throw workflowError('TROUPE_WORKFLOW_TOO_LARGE', message, { bytesMax: VALUE_BYTES_MAX });
}

/** Encodes the error of a step, or returns undefined if it is too large or cannot be stored. */
export function encodeThrown(thrown: unknown): Uint8Array | undefined {
  try {
    const bytes = encodeValue('payload', thrown);
    return bytes.length <= THROWN_BYTES_MAX ? bytes : undefined;
  } catch {
    return undefined;
  }
}

/** @throws TROUPE_OPTION_INVALID */
export function mustBeName(what: string, name: unknown): void {
  if (typeof name !== 'string' || name === '' || name.length > NAME_LENGTH_MAX)
    throw optionInvalid(what, `a string of 1 to ${NAME_LENGTH_MAX} characters`, name);
}

/** @throws TROUPE_OPTION_INVALID */
export function mustBeId(id: unknown): void {
  if (typeof id !== 'string' || id === '' || Buffer.byteLength(id) > ID_BYTES_MAX)
    throw optionInvalid('the id of a run', `a string of 1 to ${ID_BYTES_MAX} bytes`, id);
}

/** @throws TROUPE_OPTION_INVALID */
export function mustBeDuration(what: string, delay: unknown, min: number): void {
  if (typeof delay !== 'number' || !(delay >= min) || (delay > DELAY_MAX && delay !== Infinity))
    throw optionInvalid(what, `${min} to ${DELAY_MAX} ms, or Infinity`, delay);
}
