/** The operations on keys, their results, and their validation. */
import { type Failure, failure, invalid } from '../errors.ts';
import { isArrayOf, isFields, isInteger, isString } from '../guards.ts';
import type { Layout } from '../ring/ring.ts';

/** A stored value. The core never inspects it. */
export type Value = string | Uint8Array;

/** The versions that a read has seen, in a store that keeps siblings. A write with this context replaces them. */
export type Context = readonly (readonly [actor: string, count: number])[];

/** The consistency levels. The README states the promise of each. */
export const LEVELS = ['strong', 'causal', 'monotonic-reads', 'read-your-writes', 'eventual', 'weak'] as const;

/** One of {@link LEVELS}. */
export type Level = (typeof LEVELS)[number];

/** The maximum length of a key, in UTF-16 code units. */
export const KEY_LENGTH_MAX = 4_096;
/** The maximum length of a value, in bytes or UTF-16 code units. */
export const VALUE_LENGTH_MAX: number = 2 ** 20;
const CONTEXT_LENGTH_MAX = 65_536;
const TTL_MAX = 2 ** 48;

/** Overrides the store's defaults for one operation. */
export interface OperationOptions {
  readonly level?: Level | undefined;
  /** Contacts only the first `n` owners. Applies to `eventual` and `weak`. */
  readonly n?: number | undefined;
  readonly r?: number | undefined;
  readonly w?: number | undefined;
}

/** An operation on one key. */
export type Operation = OperationOptions & { readonly key: string } & (
    | { readonly kind: 'get' }
    | {
        readonly kind: 'put';
        readonly value: Value;
        readonly context?: Context | null | undefined;
        /** The time to live, in ticks. It requires a last-writer key. */
        readonly ttl?: number | undefined;
      }
    | { readonly kind: 'delete'; readonly context?: Context | null | undefined }
    /** For `strong` keys. `null` means absent, and a number in `expected` is a version from an earlier result. */
    | { readonly kind: 'compare-and-set'; readonly expected: Value | number | null; readonly value: Value | null }
  );

/** The outcome of an operation. Only results for `strong` keys have a `version`, which is 0 for an absent key. */
export type Result =
  /** `values` is empty if the key is absent. `context` is `null` unless the store keeps siblings. */
  | {
      readonly kind: 'read';
      readonly values: readonly Value[];
      readonly context: Context | null;
      readonly version?: number;
    }
  | { readonly kind: 'written'; readonly version?: number }
  /** A compare-and-set found this value instead of the expected one. */
  | { readonly kind: 'mismatch'; readonly value: Value | null; readonly version: number }
  | Failure;

/** Returns whether consensus, rather than the replicas, stores this key. */
export function isStrongKey({ strongPrefixes }: Layout, key: string): boolean {
  for (const prefix of strongPrefixes) if (key.startsWith(prefix)) return true;
  return false;
}

/** Returns why an operation is invalid for a store, or `undefined` if it is valid. */
export function checkOperation(layout: Layout, operation: Operation): Failure | undefined {
  if (!isFields(operation)) return invalid('an operation', operation);
  const { key } = operation;
  if (!isString(key)) return invalid('a string as the key', key);
  if (key.length > KEY_LENGTH_MAX) return tooLarge('key', key.length, KEY_LENGTH_MAX);
  return (
    checkArguments(operation) ??
    checkQuorums(layout, operation) ??
    checkLevel(layout, operation) ??
    checkTtl(layout, operation)
  );
}

export function isValue(value: unknown): value is Value {
  return typeof value === 'string' || value instanceof Uint8Array;
}

export function equalValues(a: Value | null, b: Value | null): boolean {
  if (!(a instanceof Uint8Array && b instanceof Uint8Array)) return a === b;
  return a.length === b.length && a.every((byte, i) => byte === b[i]);
}

function checkArguments(operation: Operation): Failure | undefined {
  switch (operation.kind) {
    case 'get':
      return undefined;
    case 'put':
      return checkValue(operation.value) ?? checkContext(operation.context);
    case 'delete':
      return checkContext(operation.context);
    case 'compare-and-set': {
      const { expected, value } = operation;
      const problem = expected === null || isInteger(expected) ? undefined : checkValue(expected);
      return problem ?? (value === null ? undefined : checkValue(value));
    }
    default:
      return invalid('get, put, delete or compare-and-set', (operation as { kind: unknown }).kind);
  }
}

function checkValue(value: unknown): Failure | undefined {
  if (!isValue(value)) return invalid('a string or Uint8Array as the value', value);
  return value.length > VALUE_LENGTH_MAX ? tooLarge('value', value.length, VALUE_LENGTH_MAX) : undefined;
}

/** Counts stay far below the largest safe integer, so that incrementing one is always exact. */
export function isDot(value: unknown): boolean {
  return Array.isArray(value) && isString(value[0]) && isInteger(value[1], 1, 2 ** 48);
}

function checkContext(context: unknown): Failure | undefined {
  if (context === undefined || context === null) return undefined;
  if (isArrayOf(context, isDot) && context.length <= CONTEXT_LENGTH_MAX) return undefined;
  return invalid('a context from an earlier read', context);
}

function checkQuorums(layout: Layout, { n = layout.n, r, w }: Operation): Failure | undefined {
  if (!isInteger(n, 1, layout.n)) return invalid(`n to be an integer from 1 to ${layout.n}`, n);
  if (r !== undefined && !isInteger(r, 1, n)) return invalid(`r to be an integer from 1 to n (${n})`, r);
  if (w !== undefined && !isInteger(w, 1, n)) return invalid(`w to be an integer from 1 to n (${n})`, w);
  return undefined;
}

function checkLevel(layout: Layout, { kind, key, level }: Operation): Failure | undefined {
  if (level !== undefined && !LEVELS.includes(level)) return invalid(`one of the levels ${LEVELS.join(', ')}`, level);
  if (isStrongKey(layout, key)) {
    if (kind === 'get' || level === undefined || level === 'strong') return undefined;
    return failure(
      'TROUPE_DHT_WRONG_LEVEL',
      `Cannot write ${JSON.stringify(key)} at level '${level}': the key has a strong prefix. Use level 'strong'.`,
    );
  }
  if (level !== 'strong' && kind !== 'compare-and-set') return undefined;
  return failure(
    'TROUPE_DHT_WRONG_LEVEL',
    `Cannot use level 'strong' for ${JSON.stringify(key)}: the store's strong prefixes are ${JSON.stringify(layout.strongPrefixes)}. Use a key with one of them.`,
  );
}

function checkTtl(layout: Layout, operation: Operation): Failure | undefined {
  if (operation.kind !== 'put' || operation.ttl === undefined) return undefined;
  const { key, ttl } = operation;
  if (!isInteger(ttl, 1, TTL_MAX)) return invalid(`ttl to be an integer from 1 to ${TTL_MAX}`, ttl);
  if (layout.conflicts === 'last-writer' && !isStrongKey(layout, key)) return undefined;
  return failure(
    'TROUPE_DHT_INVALID',
    `Cannot put ${JSON.stringify(key)} with a ttl: strong keys and stores that keep siblings do not expire. Omit ttl, or use a last-writer key.`,
  );
}

function tooLarge(what: string, length: number, max: number): Failure {
  return failure('TROUPE_DHT_TOO_LARGE', `The ${what} has length ${length}, but the limit is ${max}. Shorten it.`);
}
