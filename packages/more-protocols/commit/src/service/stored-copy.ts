/** The form in which logs and groups keep the values and payloads of transactions. */
import { clusterSupports } from '@troupe/actors/internal';
import { asTree, toStored } from '@troupe/replication/internal';
import type { ClientHost } from '@troupe/service-kit';
import { plainSize } from '@troupe/state-machine';
import { commitError } from './errors.ts';

/**
 * Returns plain data that stands for a value, and shares nothing with it.
 *
 * @param what names the value at the start of an error message
 * @throws TROUPE_COMMIT_VALUE_INVALID
 */
export function storedCopy(host: ClientHost, what: string, value: unknown, bytesMax: number): unknown {
  let copy: unknown;
  try {
    copy = clusterSupports(host.owner, '0.9') ? toStored(value) : asTree(value, 'value');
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
