/** Stored messages, as a handle shows them. */

import type { BareKernel } from '@troupe/actors/host';
import { decodeOn } from '@troupe/entity/extension';
import type { DeadEntry, Entry, MessageState } from '../data/format.ts';
import { restoreError, type StoredError } from '../data/stored-error.ts';
import type { Found } from '../lanes/lookup.ts';
import { type Message, uniqueIdOf } from './delivery.ts';

/** A message that is no longer delivered. Times are in milliseconds since the Unix epoch. */
export interface DeadLetter<T> extends Omit<Message<T>, 'attempt' | 'signal'> {
  /** The `uniqueId` of its deliveries. Troupe always sets it. */
  readonly uniqueId?: string;
  /** The number of failed attempts. */
  readonly attempts: number;
  /** When it became a dead letter. */
  readonly failedAt: number;
  /** The last error. */
  readonly error: StoredError;
}

/** A message in any state, as `get` and `messages` return it. Only a dead letter has `failedAt` and `error`. */
export interface StoredMessage<T>
  extends Omit<DeadLetter<T>, 'failedAt' | 'error'>,
    Partial<Pick<DeadLetter<T>, 'failedAt' | 'error'>> {
  /** The `uniqueId` of its deliveries. */
  readonly uniqueId: string;
  /** What the message is waiting for. */
  readonly state: MessageState;
  /** Its priority, which is 0 by default. */
  readonly priority: number;
  /** When a delayed message is due, in milliseconds since the Unix epoch. */
  readonly runAt: number | undefined;
}

export function deadLetterOf<T>(kernel: BareKernel, source: string, entry: DeadEntry): Required<DeadLetter<T>> {
  return {
    ...commonFields<T>(kernel, source, entry),
    failedAt: entry.failedAt,
    error: restoreError(kernel, entry.error),
  };
}

export function storedMessageOf<T>(
  kernel: BareKernel,
  source: string,
  { entry, state, runAt }: Found,
): StoredMessage<T> {
  const fields = (state === 'dead' ? deadLetterOf : commonFields)<T>(kernel, source, entry as DeadEntry);
  return { ...fields, state, priority: entry.priority ?? 0, runAt };
}

function commonFields<T>(
  kernel: BareKernel,
  source: string,
  entry: Entry,
): Omit<Required<DeadLetter<T>>, 'failedAt' | 'error'> {
  const { id, key: orderingKey, enqueuedAt, attempts } = entry;
  const payload = decodeOn(kernel, 'queue', entry.payload as Uint8Array) as T;
  return { id, uniqueId: uniqueIdOf(source, entry), payload, orderingKey, enqueuedAt, attempts };
}
