/** Plain data, which is all that a table's calls of format 1 can carry. */
import { clonePlain, preview, TroupeError } from '@troupe/protocol';
import { plainCopy, plainSize } from '@troupe/state-machine';
import { isPlainTree } from '@troupe/state-machine/internal';
import { copyData } from '../packing.ts';

/** The search for the part that is not plain data ends after this size, because it may repeat shared objects. */
const SEARCHED_BYTES_MAX = 2 ** 22;

/** Returns a copy that keeps Buffers, holes and shared objects, or null if the value is not plain data. */
export function copyIfPlain(value: unknown): ReturnType<typeof plainCopy> {
  const plain = plainCopy(value);
  return plain === null || isPlainTree(value) ? plain : { copy: copyData(value) };
}

/** @throws TROUPE_NOT_PLAIN_DATA */
export function copyPlain<T>(value: T): T {
  const plain = copyIfPlain(value);
  if (plain !== null) return plain.copy as T;
  // The slower function names the path.
  if (plainSize(value, SEARCHED_BYTES_MAX) === null) clonePlain(value);
  const message = `Only plain data without very many repeated objects or holes is allowed, got ${preview(value)}.`;
  throw new TroupeError('TROUPE_NOT_PLAIN_DATA', message);
}
