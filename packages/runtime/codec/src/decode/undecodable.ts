/**
 * A frame can be well-formed although the `decode` function of a class in it throws. The decoder then reads the frame to
 * its end before it throws, so the stream stays intact, and only that value is lost.
 */

import { TroupeError } from '@troupe/protocol';
import type { Refusal } from '../values/refusal.ts';

const remainders = new WeakMap<object, { readonly value: unknown }>();

/**
 * @internal Returns the rest of the value, if `error` is from a `Decoder` and only a class's `decode` function had failed.
 * The error stands in place of that instance, and of all later ones.
 */
export const remainderOf = (error: unknown): { readonly value: unknown } | undefined => remainders.get(error as object);

export function withRemainder(error: TroupeError, value: unknown): TroupeError {
  remainders.set(error, { value });
  return error;
}

export function undecodableError({ got, cause }: Refusal): TroupeError {
  const message = `Cannot decode the value, got ${got}. See the cause.`;
  return new TroupeError('TROUPE_FRAME_MALFORMED', message, { data: { what: got }, cause });
}
