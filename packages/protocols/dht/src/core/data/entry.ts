/**
 * The immutable, replicated state of one key. Merging is commutative, associative and idempotent, so replicas that have
 * received the same writes are equal. Entries are tuples because members send and store many of them.
 */
import { contextOf, emptyVersions, syncVersions, type VersionSet, writeVersion } from '@troupe/clocks';
import { hashKey } from '@troupe/hash-ring';
import { compareIds, type NodeId } from '@troupe/protocol';
import { isArrayOf, isInteger } from '../guards.ts';
import type { Layout } from '../ring/ring.ts';
import { type Context, isDot, isValue, type Value } from './operations.ts';

/**
 * A key in a last-writer store. `writer` breaks ties between equal stamps. A `null` value is a tombstone. A value with a
 * time to live becomes a tombstone of the same version at `expiresAt`.
 */
export type Register = readonly [stamp: number, writer: number, value: Value | null, expiresAt?: number];

/** One actor's part of a dotted version vector set: its number of writes, and the surviving values, newest first. */
export type Column = readonly [actor: string, count: number, values: readonly Value[]];

/** The state of a key. A store that keeps siblings uses columns sorted by actor. Columns without values are a tombstone. */
export type Entry = Register | readonly Column[];

/** A stamp is a hybrid logical clock value in one number: physical ticks times this factor, plus a counter. */
export const STAMPS_PER_TICK = 1_024;
/** Entry hashes and their sums are integers below this modulus. */
export const HASH_MODULUS: number = 2 ** 48;
const ENTRY_OVERHEAD_BYTES = 24;

export function isRegister(entry: Entry): entry is Register {
  return typeof entry[0] === 'number';
}

/** Creates the version of a write that is made at the time `now`. */
export function registerOf(stamp: number, writer: number, value: Value | null, now: number, ttl?: number): Register {
  return ttl === undefined ? [stamp, writer, value] : [stamp, writer, value, now + ttl];
}

/** Returns the time at which an entry's value expires, or `undefined` if it has no value that expires. */
export function expiryOf(entry: Entry): number | undefined {
  return entry.length === 4 && isRegister(entry) && entry[2] !== null ? entry[3] : undefined;
}

/** Returns the versions of an entry with empty values. Such entries merge as the full ones do. */
export function withoutValues(entry: Entry): Entry {
  if (isRegister(entry)) return [entry[0], entry[1], entry[2] === null ? null : ''];
  return entry.map(([actor, count, values]) => [actor, count, values.map(() => '')]);
}

/** Returns `ours` itself if `theirs` adds nothing to it. */
export function mergeEntries(ours: Entry | null, theirs: Entry): Entry {
  if (ours === null) return theirs;
  if (isRegister(ours)) {
    const other = theirs as Register;
    const order = other[0] - ours[0] || other[1] - ours[1];
    return order > 0 || (order === 0 && other[2] === null && ours[2] !== null) ? theirs : ours;
  }
  const merged = columnsOf(syncVersions(versionsOf(ours), versionsOf(theirs)));
  const isUnchanged = merged.every(([actor, count, values], i) => {
    const column = ours[i];
    return column?.[0] === actor && column[1] === count && column[2].length === values.length;
  });
  return isUnchanged ? ours : merged;
}

/** Returns whether `ours` contains or supersedes every version in `theirs`. */
export function covers(ours: Entry | null, theirs: Entry): boolean {
  return ours === theirs || mergeEntries(ours, theirs) === ours;
}

/** Adds a value as the actor's next version and drops the versions that the context covers. */
export function addSibling(entry: Entry | null, context: Context, actor: string, value: Value): Entry {
  const seen = contextOf(versionsOf(tombstoneOf(context)));
  return columnsOf(writeVersion(versionsOf(entry), seen, actor as NodeId, value));
}

/** Returns an entry that supersedes exactly the versions that the context covers. */
export function tombstoneOf(context: Context): readonly Column[] {
  return columnsOf(new Map(context.map(([actor, count]) => [actor as NodeId, { count, values: [] }])));
}

export function valuesOf(entry: Entry | null): Value[] {
  if (entry === null) return [];
  if (isRegister(entry)) return entry[2] === null ? [] : [entry[2]];
  return entry.flatMap((column) => column[2]);
}

export function contextOfEntry(entry: Entry | null): Context {
  return entry === null || isRegister(entry) ? [] : entry.map(([actor, count]) => [actor, count]);
}

export function isTombstone(entry: Entry): boolean {
  return isRegister(entry) ? entry[2] === null : entry.every((column) => column[2].length === 0);
}

/** Estimates the encoded size of a key and its entry. */
export function entryBytes(key: string, entry: Entry | null): number {
  let bytes = ENTRY_OVERHEAD_BYTES + key.length;
  if (entry === null) return bytes;
  if (isRegister(entry)) return bytes + (entry[2]?.length ?? 0);
  for (const [actor, , values] of entry) bytes += values.reduce((sum, value) => sum + value.length, actor.length);
  return bytes;
}

/** Hashes the versions rather than the values, which they determine. The cost does not grow with the size of a value. */
export function hashEntry(keyHash: number, entry: Entry): number {
  if (isRegister(entry)) {
    const hasExpired = entry.length === 4 && entry[2] === null;
    return hashNumbers(hasExpired ? ~keyHash : keyHash, entry[0], entry[1]);
  }
  let sum = 0;
  for (const [actor, count, values] of entry) {
    sum = (sum + hashNumbers(keyHash ^ hashKey(actor), count, values.length)) % HASH_MODULUS;
  }
  return sum;
}

export function isEntry(conflicts: Layout['conflicts'], entry: unknown): entry is Entry {
  if (!Array.isArray(entry)) return false;
  if (conflicts === 'last-writer') {
    const hasLength = entry.length === 3 || (entry.length === 4 && isInteger(entry[3]));
    return hasLength && isInteger(entry[0]) && isInteger(entry[1]) && (entry[2] === null || isValue(entry[2]));
  }
  if (entry.length === 0 || !isArrayOf(entry, isColumn)) return false;
  return entry.every((column, i) => i === 0 || (entry[i - 1] as Column)[0] < column[0]);
}

function isColumn(column: unknown): column is Column {
  if (!isDot(column)) return false;
  const [, count, values] = column as [string, number, unknown];
  return isArrayOf(values, isValue) && values.length <= count;
}

function versionsOf(entry: Entry | null): VersionSet<Value> {
  if (entry === null || isRegister(entry)) return emptyVersions();
  return new Map(entry.map(([actor, count, values]) => [actor as NodeId, { count, values }]));
}

function columnsOf(versions: VersionSet<Value>): Column[] {
  const columns = Array.from(versions, ([actor, { count, values }]): Column => [actor, count, values]);
  return columns.sort((a, b) => compareIds(a[0], b[0]));
}

/** Two halves of 24 bits. `wide` can have up to 53 bits. */
function hashNumbers(seed: number, wide: number, narrow: number): number {
  const low = wide | 0;
  const high = (wide / 2 ** 32) | 0;
  const first = mix(mix(mix(seed ^ low) ^ high) ^ narrow);
  const second = mix(mix(mix(seed + narrow) + low) + high);
  return (first >>> 8) * 2 ** 24 + (second >>> 8);
}

/** The MurmurHash3 finalizer. */
function mix(value: number): number {
  const once = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  const twice = Math.imul(once ^ (once >>> 13), 0xc2b2ae35);
  return twice ^ (twice >>> 16);
}
