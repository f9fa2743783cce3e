/** Serves a coordinator's reads and writes from the local store. */
import { hashKey } from '@troupe/hash-ring';
import type { NodeId } from '@troupe/protocol';
import { type Entry, entryBytes, mergeEntries } from '../data/entry.ts';
import type { BodyOf } from '../messages/messages.ts';
import { rangeOf } from '../ring/placement.ts';
import { currentEntry } from '../state/expiry.ts';
import { mergeKey, send, sendWhenDurable } from '../state/journal.ts';
import type { Step } from '../state/state.ts';
import { wakeIfBusy } from '../state/timer.ts';

export function onWrite(step: Step, from: NodeId, { id, indexes, keys, entries }: BodyOf<'write'>): void {
  const { state } = step;
  const { holds } = state.view;
  for (let i = 0; i < keys.length; i++) {
    const key = keys[i] as string;
    const hash = hashKey(key);
    const isNew = mergeKey(state, key, entries[i] as Entry, mergeEntries, hash);
    if (!isNew || holds[rangeOf(hash, holds.length)]) continue;
    state.counters.hintsStored++;
    wakeIfBusy(step, true);
  }
  (keys.length === 0 ? send : sendWhenDurable)(step, from, { kind: 'written', id, indexes });
}

export function onRead(step: Step, from: NodeId, { id, indexes, keys, durable }: BodyOf<'read'>): void {
  const { settings } = step.state;
  const reply = durable ? sendWhenDurable : send;
  let entries: (Entry | null)[] = [];
  let bytes = 0;
  for (let end = 1; end <= keys.length; end++) {
    const entry = currentEntry(step, keys[end - 1] as string);
    entries.push(entry);
    bytes += entryBytes('', entry);
    if (bytes < settings.chunkBytes && end < keys.length) continue;
    reply(step, from, { kind: 'values', id, indexes: indexes.slice(end - entries.length, end), entries });
    entries = [];
    bytes = 0;
  }
}
