/** The form in which logs and groups keep the values and payloads of transactions. */
import { toStored } from '@troupe/replication/internal';
import { plainSize } from '@troupe/state-machine';
import { commitError } from './errors.ts';

/**
 * Returns plain data that stands for a value, and shares nothing with it.
 *
 * @param what names the value at the start of an error message
 * @throws TROUPE_COMMIT_VALUE_INVALID
 */
export function storedCopy(what: string, value: unknown, bytesMax: number): unknown {
  let copy: unknown;
  try {
    copy = toStored(value);
  } catch (error) {
    throw commitError(
      'TROUPE_COMMIT_VALUE_INVALID',
      `${what} cannot be stored. ${(error as Error).message}`,
      {},
      error,
    );
  }
  mustFit(what, copy, bytesMax);
  return copy;
}

/** Checks the size of plain data. @throws TROUPE_COMMIT_VALUE_INVALID */
export function mustFit(what: string, data: unknown, bytesMax: number): void {
  if ((plainSize(data, bytesMax) ?? Infinity) <= bytesMax) return;
  throw commitError('TROUPE_COMMIT_VALUE_INVALID', `${what} is larger than ${bytesMax} bytes. Split it.`);
}
