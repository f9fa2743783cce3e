/** Branded primitives: numbers and strings that the compiler keeps apart, at no run-time cost. */
import { assertOption } from './assert.ts';

declare const brand: unique symbol;

/** A primitive with a distinct type. Only its constructor function or a cast can produce one. */
export type Brand<T extends string | number | bigint, Name extends string> = T & { readonly [brand]: Name };

/** Identifies a node, such as a worker thread, a simulated process or a machine. */
export type NodeId = Brand<string, 'NodeId'>;

/** An integer number of ticks. The host that runs the core decides how long a tick lasts. */
export type Ticks = Brand<number, 'Ticks'>;

/**
 * Converts a string to a `NodeId`.
 *
 * @throws TROUPE_CORE_OPTIONS if `name` is not a non-empty string.
 */
export function nodeId(name: string): NodeId {
  assertOption(typeof name === 'string' && name.length > 0, 'a node id that is a non-empty string', name);
  return name as NodeId;
}

/**
 * Converts a number to `Ticks`.
 *
 * @throws TROUPE_CORE_OPTIONS if `count` is not a non-negative safe integer.
 */
export function ticks(count: number): Ticks {
  assertOption(Number.isSafeInteger(count) && count >= 0, 'ticks to be a non-negative integer', count);
  return count as Ticks;
}

/** Compares two ids by UTF-16 code units, which gives the same order on every host and in every locale. */
export function compareIds<T extends string>(a: T, b: T): -1 | 0 | 1 {
  return a < b ? -1 : a > b ? 1 : 0;
}

/**
 * Returns the ids as a new sorted array without duplicates. Iterate over it to emit effects in a deterministic order.
 */
export function sortedIds<T extends string>(ids: Iterable<T>): T[] {
  return [...new Set(ids)].sort(compareIds);
}
