/** Serves reads, writes and scans from the local store. */
import { hashKey } from '@troupe/hash-ring';
import type { NodeId } from '@troupe/protocol';
import { type Entry, entryBytes, isTombstone, mergeEntries, valuesOf } from './entry.ts';
import { mergeKey, send, sendWhenDurable } from './journal.ts';
import { getEntry } from './merkle-store.ts';
import type { BodyOf } from './messages.ts';
import { rangeOf } from './placement.ts';
import type { ScanReply } from './requests.ts';
import type { DhtState, Step } from './state.ts';

export function onWrite(step: Step, from: NodeId, { id, indexes, keys, entries }: BodyOf<'write'>): void {
  const { state } = step;
  const { holds } = state.view;
  for (let i = 0; i < keys.length; i++) {
    const key = keys[i] as string;
    const hash = hashKey(key);
    const isNew = mergeKey(state, key, entries[i] as Entry, mergeEntries, hash);
    if (isNew && !holds[rangeOf(hash, holds.length)]) state.counters.hintsStored++;
  }
  sendWhenDurable(step, from, { kind: 'written', id, indexes });
}

export function onRead(step: Step, from: NodeId, { id, indexes, keys, durable }: BodyOf<'read'>): void {
  const { store, settings } = step.state;
  const reply = durable ? sendWhenDurable : send;
  let entries: (Entry | null)[] = [];
  let bytes = 0;
  for (let end = 1; end <= keys.length; end++) {
    const entry = getEntry(store, keys[end - 1] as string);
    entries.push(entry);
    bytes += entryBytes('', entry);
    if (bytes < settings.chunkBytes && end < keys.length) continue;
    reply(step, from, { kind: 'values', id, indexes: indexes.slice(end - entries.length, end), entries });
    entries = [];
    bytes = 0;
  }
}

/** Bounds the work of a scan whose prefix matches few keys. */
const SCANNED_KEYS_MAX = 16_384;

/** The cursor is a leaf index, so a key that is stored during the whole scan is listed exactly once. */
export function scan({ store: { leaves } }: DhtState, cursor: number, limit: number, prefix: string): ScanReply {
  const items: ScanReply['items'][number][] = [];
  let index = cursor;
  for (let scanned = 0; index < leaves.length && items.length < limit && scanned < SCANNED_KEYS_MAX; index++) {
    for (const [key, entry] of leaves[index]?.entries ?? []) {
      scanned++;
      if (key.startsWith(prefix) && !isTombstone(entry)) items.push({ key, values: valuesOf(entry) });
    }
  }
  return { kind: 'scan', items, cursor: index < leaves.length ? index : null };
}
