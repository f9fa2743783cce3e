import { type ErrorCode, TroupeError } from '@troupe/protocol';

/** The error codes of this package, with their meanings and remedies. */
export const DHT_ERRORS = {
  TROUPE_DHT_INVALID:
    'An operation or ring change has an invalid argument, such as R or W above N or an unknown consistency level. Correct the argument that the message names.',
  TROUPE_DHT_TOO_LARGE: 'A key or value exceeds its size limit. Use a shorter key, or split the value across keys.',
  TROUPE_DHT_WRONG_LEVEL:
    'A strong operation used a key outside the strong prefixes, or a weaker write used a key inside them. Change the key or the level.',
  TROUPE_DHT_TOO_MANY_SIBLINGS:
    'The write would exceed the limit on concurrent values for one key. Read the key, then write the resolved value with the context of that read.',
  TROUPE_DHT_UNAVAILABLE:
    'Too few replicas were reachable, and the operation had no effect. Retry later, or use a smaller quorum or a weaker level.',
  TROUPE_DHT_PARTITIONED:
    'The member cannot reach a majority, and the partition strategy forbids the operation. It had no effect. Retry after the partition heals.',
  TROUPE_DHT_OUTCOME_UNKNOWN:
    'A write was sent, but too few replicas acknowledged it in time. It may still take effect. Read the key or repeat the write.',
  TROUPE_DHT_DUPLICATE_MEMBER: 'The ring already has a member with this id. Choose another id.',
  TROUPE_DHT_NOT_MEMBER: 'The ring has no member with this id. Check the id against the current ring.',
  TROUPE_DHT_WRONG_RING:
    'A member or its stored data belongs to another store, or was created with another layout. Use the original settings or an empty directory.',
  TROUPE_DHT_RECORD_MALFORMED:
    'A stored record or snapshot is damaged or has an unsupported version. Restore a backup, or restart the member with an empty directory to refill it from its replicas.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

/** A key of {@link DHT_ERRORS}. */
export type DhtErrorCode = keyof typeof DHT_ERRORS;

/** A failed operation or ring change, as plain data. It had no effect unless the code is `TROUPE_DHT_OUTCOME_UNKNOWN`. */
export interface Failure {
  readonly kind: 'failed';
  readonly code: DhtErrorCode | 'TROUPE_SERVICE_MEMORY_FULL';
  readonly message: string;
}

export function failure(code: DhtErrorCode, message: string): Failure {
  return { kind: 'failed', code, message };
}

/** Converts a failure to the error that a caller should receive. */
export function errorOf({ code, message }: Failure): TroupeError {
  return new TroupeError(code, message);
}

export function invalid(expected: string, got: unknown): Failure {
  return failure('TROUPE_DHT_INVALID', `Expected ${expected}, got ${show(got)}.`);
}

function show(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value.slice(0, 60));
  if (Array.isArray(value)) return `an array of length ${value.length}`;
  return typeof value === 'object' && value !== null ? 'an object' : String(value);
}
