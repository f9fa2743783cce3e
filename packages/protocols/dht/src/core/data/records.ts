/** The durable state of a member. Every record sets or removes keys, so a log compacts to the last entry of each key. */
import type { NodeId } from '@troupe/protocol';
import { isArrayOf, isFields, isInteger, isString } from '../guards.ts';
import { EXPIRING_FORMAT_VERSION, FORMAT_VERSION, malformed, packVersioned, unpackVersioned } from '../packing.ts';
import { isRing, type Layout, type Ring } from '../ring/ring.ts';
import { type Entry, entryBytes, isEntry, isRegister } from './entry.ts';
import { createStore, type MerkleStore, setEntry } from './merkle-store.ts';

/** The durable state apart from the entries. */
export interface Meta {
  readonly self: NodeId;
  readonly incarnation: number;
  readonly ring: Ring;
  /** The purge generation within the ring's epoch. */
  readonly generation: number;
  readonly clock: number;
}

/** @internal One atomic write. A `null` entry removes its key, and a `null` meta leaves the previous one in effect. */
export interface DhtRecord {
  readonly meta: Meta | null;
  readonly keys: readonly string[];
  readonly entries: readonly (Entry | null)[];
}

/** @internal The result of folding a member's records. */
export interface DhtDurable {
  meta: Meta | null;
  readonly entries: Map<string, Entry>;
  /** Replaces `entries` if the host has indexed the records while it read them. The member takes it over. */
  index?: EntryIndex;
}

/** A member's entries in their Merkle trees, and the highest stamp among them. */
export interface EntryIndex {
  readonly store: MerkleStore;
  clock: number;
}

export function indexEntries(layout: Layout, entries: Iterable<[string, Entry]>): EntryIndex {
  const index = { store: createStore(layout), clock: 0 };
  for (const [key, entry] of entries) indexEntry(index, key, entry);
  return index;
}

/** Adds an entry to an index, or removes the key if the entry is `null`. */
export function indexEntry(index: EntryIndex, key: string, entry: Entry | null): void {
  setEntry(index.store, key, entry);
  if (entry !== null && isRegister(entry)) index.clock = Math.max(index.clock, entry[0]);
}

export function foldRecord(durable: DhtDurable | undefined, { meta, keys, entries }: DhtRecord): DhtDurable {
  const folded = durable ?? { meta: null, entries: new Map() };
  if (meta !== null) folded.meta = meta;
  keys.forEach((key, i) => {
    const entry = entries[i] ?? null;
    if (entry === null) folded.entries.delete(key);
    else folded.entries.set(key, entry);
  });
  return folded;
}

/**
 * Yields records of about `bytes` each that fold to the given state. Use it to compact a log, or to split a large record
 * into parts that are written in one atomic batch.
 */
export function* recordsOf(
  source: { readonly meta: Meta | null; readonly entries: Iterable<readonly [string, Entry | null]> },
  bytes: number,
): Generator<DhtRecord> {
  let keys: string[] = [];
  let entries: (Entry | null)[] = [];
  let size = 0;
  for (const [key, entry] of source.entries) {
    keys.push(key);
    entries.push(entry);
    size += entryBytes(key, entry);
    if (size < bytes) continue;
    yield { meta: null, keys, entries };
    [keys, entries, size] = [[], [], 0];
  }
  yield { meta: source.meta, keys, entries };
}

/** Encodes a record as the MessagePack array `[version, meta, keys, entries]`. */
export function encodeRecord({ meta, keys, entries }: DhtRecord): Uint8Array {
  const expires = entries.some((entry) => entry !== null && isRegister(entry) && entry.length === 4);
  return packVersioned([meta, keys, entries], expires ? EXPIRING_FORMAT_VERSION : FORMAT_VERSION);
}

/**
 * Decodes the output of {@link encodeRecord}. The record shares no memory with `bytes`.
 *
 * @throws TROUPE_DHT_RECORD_MALFORMED
 */
export function decodeRecord(bytes: Uint8Array): DhtRecord {
  const [meta, keys, entries] = unpackVersioned(bytes, EXPIRING_FORMAT_VERSION);
  if (meta !== null && !isMeta(meta)) throw malformed('the record has invalid metadata');
  if (!isArrayOf(keys, isString) || !isArrayOf(entries, isStored) || keys.length !== entries.length) {
    throw malformed('the record has invalid entries');
  }
  return { meta, keys, entries };
}

function isStored(entry: unknown): entry is Entry | null {
  return entry === null || isEntry('last-writer', entry) || isEntry('siblings', entry);
}

function isMeta(meta: unknown): meta is Meta {
  if (!isFields<Meta>(meta)) return false;
  const { self, incarnation, ring, generation, clock } = meta;
  return isString(self) && isInteger(incarnation) && isRing(ring) && isInteger(generation) && isInteger(clock);
}
