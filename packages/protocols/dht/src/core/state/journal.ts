/**
 * Changes the store, persists the changes, and holds acknowledgements until they are durable.
 *
 * One record is in flight at a time, and a failed record's changes go into the next one. An acknowledgement therefore
 * vouches for all earlier changes, even when its own write changed nothing.
 */
import { hashKey } from '@troupe/hash-ring';
import type { NodeId, RequestId } from '@troupe/protocol';
import { type Threshold, threshold } from '@troupe/protocol/internal';
import { covers, type Entry, isTombstone, mergeEntries } from '../data/entry.ts';
import { getEntry, replaceEntry, setEntry } from '../data/merkle-store.ts';
import { type Body, type DhtMessage, MESSAGE_VERSION } from '../messages/messages.ts';
import type { DhtReply } from '../messages/requests.ts';
import type { Changes, DhtState, Held, Step } from './state.ts';

/**
 * Further messages to members are dropped, because members resend their requests. A client sends a write only once, so
 * its reply is always held. `isBacklogged` limits those replies.
 */
export const HELD_MAX: Threshold = threshold('dht.journal.heldMax', 16_384, [4, 16]);

export function noChanges(): Changes {
  return { keys: new Set(), hasMeta: false, held: [] };
}

/** Merges an entry into the store. Returns whether the store changed. */
export function mergeKey(
  state: DhtState,
  key: string,
  entry: Entry,
  merge = mergeEntries,
  hash = hashKey(key),
): boolean {
  const ours = getEntry(state.store, key, hash);
  const merged = merge(ours, entry);
  if (merged === ours || (ours === null && isPurged(state, key, entry))) return false;
  replaceEntry(state.store, key, hash, ours, merged);
  state.accessed?.changed.push({ key, hash, entry: merged });
  state.hasChanged = true;
  if (state.settings.durable) state.journal.open.keys.add(key);
  return true;
}

/** Returns whether an entry is a tombstone that the purge of this generation removes. */
export function isPurged({ purged }: DhtState, key: string, entry: Entry): boolean {
  return isTombstone(entry) && covers(purged.get(key) ?? null, entry);
}

export function removeKey(state: DhtState, key: string): void {
  const hash = hashKey(key);
  setEntry(state.store, key, null, hash);
  state.accessed?.changed.push({ key, hash, entry: null });
  // The actor's count is gone with the entry. If it restarted at 1, a tombstone elsewhere would cover the next write.
  state.actors.delete(key);
  if (state.settings.durable) state.journal.open.keys.add(key);
}

export function metaChanged(state: DhtState): void {
  state.journal.open.hasMeta = state.settings.durable;
}

export function send({ state, out }: Step, to: NodeId, body: Body, generation = state.generation): void {
  out.send(to, envelope(state, body, generation));
}

/** Sends a message once every change so far is durable. */
export function sendWhenDurable(step: Step, to: NodeId, body: Body): void {
  hold(step, { to, message: envelope(step.state, body, step.state.generation) });
}

/** Replies once every change so far is durable. */
export function replyWhenDurable(step: Step, request: RequestId | null, reply: DhtReply): void {
  hold(step, { request, reply });
}

/** Whether so many acknowledgements wait for the disk that clients must not begin requests that add more. */
export function isBacklogged({ journal: { open, writing } }: DhtState): boolean {
  return ((isEmpty(open) ? writing : open)?.held.length ?? 0) >= HELD_MAX.value;
}

function hold(step: Step, held: Held): void {
  const { open, writing } = step.state.journal;
  const changes = isEmpty(open) ? writing : open;
  if (changes === null) release(step, held);
  else if ('reply' in held || changes.held.length < HELD_MAX.value) changes.held.push(held);
  else step.out.ignore('reply dropped while the disk is stalled');
}

function release({ out }: Step, held: Held): void {
  if ('reply' in held) out.reply(held.request, held.reply);
  else out.send(held.to, held.message);
}

/** Starts writing the open changes unless a record is in flight. */
export function flush({ state, out }: Step): void {
  const { journal, self, incarnation, view, generation, clock } = state;
  if (journal.writing !== null || isEmpty(journal.open)) return;
  const keys = [...journal.open.keys];
  const meta = journal.open.hasMeta ? { self, incarnation, ring: view.ring, generation, clock } : null;
  out.persist('journal', { meta, keys, entries: keys.map((key) => getEntry(state.store, key)) });
  journal.writing = journal.open;
  journal.open = noChanges();
}

export function onPersisted(step: Step): void {
  const { journal } = step.state;
  for (const held of journal.writing?.held ?? []) release(step, held);
  journal.writing = null;
  journal.failure = null;
}

/** Drops the held messages, which their recipients request again, and keeps the replies. The next tick retries the write. */
export function onPersistFailed({ state: { journal } }: Step, reason: string): void {
  for (const key of journal.writing?.keys ?? []) journal.open.keys.add(key);
  journal.open.hasMeta ||= journal.writing?.hasMeta === true;
  journal.open.held = [...(journal.writing?.held ?? []), ...journal.open.held].filter((held) => 'reply' in held);
  journal.writing = null;
  journal.failure = reason;
}

export function isEmpty({ keys, hasMeta }: Changes): boolean {
  return keys.size === 0 && !hasMeta;
}

function envelope({ view: { ring }, clock, full, self, origin }: DhtState, body: Body, generation: number): DhtMessage {
  const message: DhtMessage = {
    version: MESSAGE_VERSION,
    store: ring.layout.store,
    origin,
    epoch: ring.epoch,
    generation,
    clock,
    body,
  };
  return full.includes(self) ? { ...message, isFull: true } : message;
}
