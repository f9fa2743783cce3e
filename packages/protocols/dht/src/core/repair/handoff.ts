/**
 * Hinted handoff (Dynamo §4.6). A hint is any entry in a partition that this member does not hold. It names no
 * recipient: it goes to all current owners, so it follows its key through ring changes.
 */
import { assert, type NodeId } from '@troupe/protocol';
import { covers, type Entry, entryBytes } from '../data/entry.ts';
import { entriesOf, getEntry } from '../data/merkle-store.ts';
import { transitTicks } from '../messages/call.ts';
import type { BodyOf, Entries } from '../messages/messages.ts';
import { partitionOf, type Replicas } from '../ring/placement.ts';
import { mergeKey, removeKey, send, sendWhenDurable } from '../state/journal.ts';
import type { DhtState, Handoff, Step } from '../state/state.ts';

/** A handoff that is not acknowledged within this many timer periods gives way to the next partition. */
const HANDOFF_PERIODS = 3;

export function countHints({ store, view }: DhtState): number {
  return store.sizes.reduce((sum, size, partition) => (view.holds[partition] ? sum : sum + size), 0);
}

/** Sends one chunk of hints unless one is in flight. */
export function handOff(step: Step): void {
  const { state, now } = step;
  const { store, view, settings, suspected } = state;
  if (state.handoff !== null && now - state.handoff.sentAt < timeoutOf(state.handoff, settings)) return;
  state.handoff = null;
  for (let tried = 0; tried < view.holds.length; tried++) {
    const partition = (state.handoffCursor = (state.handoffCursor + 1) % view.holds.length);
    if (view.holds[partition] || store.sizes[partition] === 0) continue;
    const { holders } = view.placement[partition] as Replicas;
    if (holders.some((id) => suspected.includes(id))) continue;
    const id = state.nextId++;
    const { keys, entries } = takeChunk(entriesOf(store, partition), settings.chunkBytes);
    state.handoff = { id, keys, entries, waiting: holders, sentAt: now };
    for (const to of holders) send(step, to, { kind: 'handoff', id, keys, entries });
    if (step.rules.mayDeleteHint(holders)) deleteHints(state, state.handoff);
    return;
  }
}

function timeoutOf({ entries, isSlow }: Handoff, { retryTicks, timeoutTicks }: DhtState['settings']): number {
  const bytes = entries.reduce((sum, entry) => sum + entryBytes('', entry), 0);
  return Math.max(HANDOFF_PERIODS * retryTicks, isSlow ? timeoutTicks : 0) + transitTicks(bytes, retryTicks);
}

export function onHandoff(step: Step, from: NodeId, { id, keys, entries }: BodyOf<'handoff'>): void {
  for (const [i, key] of keys.entries()) mergeKey(step.state, key, entries[i] as Entry, step.rules.applyHint);
  sendWhenDurable(step, from, { kind: 'handed-off', id });
}

export function onHandedOff(step: Step, from: NodeId, { id }: BodyOf<'handed-off'>): void {
  const { state, rules } = step;
  const { handoff } = state;
  if (handoff === null) return;
  if (handoff.id !== id) {
    handoff.isSlow = true;
    return;
  }
  handoff.waiting = handoff.waiting.filter((member) => member !== from);
  if (!rules.mayDeleteHint(handoff.waiting)) return;
  deleteHints(state, handoff);
  handOff(step);
}

function deleteHints(state: DhtState, handoff: Entries): void {
  for (const [i, key] of handoff.keys.entries()) {
    // A hint that has changed since it was sent needs another handoff.
    const stored = getEntry(state.store, key);
    if (stored === null || !covers(handoff.entries[i] as Entry, stored)) continue;
    assert(!state.view.holds[partitionOf(state.view.ring.layout, key)], 'a handoff to remove only hints');
    removeKey(state, key);
    state.counters.hintsDelivered++;
  }
  state.handoff = null;
}

/** Takes entries until they reach `bytesMax`. */
export function takeChunk(source: Iterable<readonly [string, Entry]>, bytesMax: number): Entries {
  const chunk = { keys: [] as string[], entries: [] as Entry[] };
  let bytes = 0;
  for (const [key, entry] of source) {
    chunk.keys.push(key);
    chunk.entries.push(entry);
    bytes += entryBytes(key, entry);
    if (bytes >= bytesMax) break;
  }
  return chunk;
}
