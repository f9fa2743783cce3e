import type { ErrorCode } from '@troupe/protocol';
import { createError, type ErrorFactory } from '@troupe/service-kit';

/** The error codes of entity stores, with their meanings and remedies. */
export const ENTITY_STORE_ERRORS = {
  TROUPE_ENTITY_STORE_UNAVAILABLE:
    'The entity store could not be reached, or it failed. `cause` has the reason. A change that was being saved may or may not be stored. Try again when the store is back.',
  TROUPE_ENTITY_STORE_CLIENT_MISSING: 'The PostgreSQL store needs the `pg` package. Run `npm install pg`.',
  TROUPE_ENTITY_STORE_IN_USE:
    'Another system is running on these PostgreSQL tables, and this one is not in a cluster. Give every process, including scripts, the same `cluster` option.',
  TROUPE_ENTITY_STORE_VERSION:
    'The entity store has a format that this version cannot read. Use the version that wrote it.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

export const storeError: ErrorFactory<keyof typeof ENTITY_STORE_ERRORS> = createError;

/** Runs an operation of a store, and reports any failure as TROUPE_ENTITY_STORE_UNAVAILABLE. */
export async function available<T>(store: string, operation: () => T | Promise<T>): Promise<T> {
  try {
    return await operation();
  } catch (cause) {
    const { message, code } = (cause ?? {}) as { readonly message?: string; readonly code?: string };
    if (code === 'TROUPE_ENTITY_STORE_UNAVAILABLE') throw cause;
    const reason = message || code || String(cause);
    throw storeError(
      'TROUPE_ENTITY_STORE_UNAVAILABLE',
      `The ${store} entity store is unavailable: ${reason}`,
      {},
      cause,
    );
  }
}

/** @param subject The data whose format this is, such as "The table troupe_entities". */
export function otherFormat(subject: string, found: unknown, expected: unknown): Error {
  return storeError(
    'TROUPE_ENTITY_STORE_VERSION',
    `${subject} has format ${found}, but this version reads format ${expected}. Use the version that created it.`,
  );
}
