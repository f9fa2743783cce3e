/**
 * Removes tombstones once no older version of their keys can exist, on any member or in any message. Safety does not
 * depend on a grace period. While a member is unreachable or the ring is in transition, tombstones are kept.
 *
 * The first member of the ring leads. Every member must durably acknowledge a phase before the next one starts. Each
 * phase after `collect` increments the generation, and members drop messages that are two generations old.
 *
 * 1. `collect`: members report their tombstones.
 * 2. `mark`: owners store the tombstones. From this generation on, no new message carries an older version to a fallback.
 * 3. `clean`: fallbacks apply the tombstones to their hints, and drop messages from before `mark`.
 * 4. `remove`: members remove the tombstones, and drop messages from before `clean`.
 *
 * Members receive `remove` at different times, so repairs would copy the tombstones back from a slow member in every
 * cycle. A member therefore ignores them for the rest of the generation, which has the effect of a repeated `remove`.
 */
import { assert, type NodeId } from '@troupe/protocol';
import { type Threshold, threshold } from '@troupe/protocol/internal';
import { type Entry, entryBytes, mergeEntries } from '../data/entry.ts';
import { getEntry } from '../data/merkle-store.ts';
import { type BodyOf, PURGE_PHASES } from '../messages/messages.ts';
import { partitionOf } from '../ring/placement.ts';
import { isPurged, mergeKey, metaChanged, removeKey, sendWhenDurable } from '../state/journal.ts';
import { intervalOf } from '../state/quiescence.ts';
import type { DhtState, Purge, Step } from '../state/state.ts';
import { takeChunk } from './handoff.ts';

/** The leader stops collecting tombstones when it has this many chunks. */
const CHUNKS_MAX: Threshold = threshold('dht.purge.chunksMax', 4, [1]);

/** Starts a cycle if one is due, or resends the current phase. */
export function leadPurge(step: Step): void {
  const { state, now } = step;
  const { view, purge, settings } = state;
  if (view.active[0] !== state.self || view.ring.next !== null) return;
  if (purge !== null) {
    if (now - purge.sentAt >= 2 * settings.retryTicks) transmit(step, purge);
  } else if (now >= state.due.purge) startCycle(step);
}

export function onPurge(step: Step, from: NodeId, generation: number, body: BodyOf<'purge'>): void {
  const { state } = step;
  const { view } = state;
  if (from !== view.active[0] || generation < state.generation) return;
  enterPhase(state, generation, body);
  state.unacknowledgedPurge = { leader: from, id: body.id, phase: body.phase };
}

/** A batch resends entries under its own generation, so the acknowledgement waits for the older batches. */
export function acknowledgePurge(step: Step): void {
  const { state } = step;
  if (state.unacknowledgedPurge === null) return;
  for (const batch of state.batches.values()) if (batch.generation < state.generation) return;
  const { leader, id, phase } = state.unacknowledgedPurge;
  state.unacknowledgedPurge = null;
  const { keys, entries } = takeChunk(phase === 'collect' ? tombstonesOf(state) : [], state.settings.chunkBytes);
  sendWhenDurable(step, leader, { kind: 'purged', id, keys, entries });
}

export function onPurged(step: Step, from: NodeId, { id, keys, entries }: BodyOf<'purged'>): void {
  const { state, rules } = step;
  const { purge, settings } = state;
  if (purge?.id !== id || !purge.waiting.includes(from)) return;
  // The leader must not slow down while other members have tombstones, even if it owns none of their keys.
  if (keys.length > 0) state.hasChanged = true;
  if (purge.phase === 'collect' && purge.bytes < CHUNKS_MAX.value * settings.chunkBytes) {
    for (const [i, key] of keys.entries()) {
      purge.tombstones.set(key, mergeEntries(purge.tombstones.get(key) ?? null, entries[i] as Entry));
      purge.bytes += entryBytes(key, entries[i] as Entry);
    }
  }
  purge.waiting = purge.waiting.filter((member) => member !== from);
  if (!rules.isPurgePhaseComplete(purge.waiting)) return;
  const phase = PURGE_PHASES[PURGE_PHASES.indexOf(purge.phase) + 1];
  if (phase === undefined || purge.tombstones.size === 0) {
    state.purge = null;
    // A full chunk suggests a backlog.
    if (purge.bytes >= settings.chunkBytes) startCycle(step);
    return;
  }
  assert(state.view.ring.next === null, 'no purge during a transition', { phase });
  Object.assign(purge, { id: state.nextId++, phase, waiting: state.view.active });
  enterPhase(state, state.generation + 1, bodyOf(purge));
  transmit(step, purge);
}

/** `collect` also confirms that all members have reached the leader's generation, which a restarted leader cannot know. */
function startCycle(step: Step): void {
  const { state, now } = step;
  state.due.purge = now + intervalOf(state, state.settings.purgeTicks);
  const waiting = state.view.active;
  state.purge = { id: state.nextId++, phase: 'collect', tombstones: new Map(), bytes: 0, waiting, sentAt: now };
  transmit(step, state.purge);
}

function transmit(step: Step, purge: Purge): void {
  const body = bodyOf(purge);
  purge.sentAt = step.now;
  for (const to of purge.waiting) if (!step.state.suspected.includes(to)) sendWhenDurable(step, to, body);
}

function bodyOf({ id, phase, tombstones }: Purge): BodyOf<'purge'> {
  const listed = phase === 'collect' ? new Map<string, Entry>() : tombstones;
  return { kind: 'purge', id, phase, keys: [...listed.keys()], entries: [...listed.values()] };
}

function enterPhase(state: DhtState, generation: number, { phase, keys, entries }: BodyOf<'purge'>): void {
  const { holds, ring } = state.view;
  if (generation > state.generation) {
    state.generation = generation;
    state.purged.clear();
    metaChanged(state);
  }
  for (const [i, key] of keys.entries()) {
    const tombstone = entries[i] as Entry;
    const stored = getEntry(state.store, key);
    if (phase !== 'remove') {
      if (stored !== null || holds[partitionOf(ring.layout, key)]) mergeKey(state, key, tombstone);
      continue;
    }
    state.purged.set(key, tombstone);
    if (stored !== null && isPurged(state, key, stored)) {
      removeKey(state, key);
      state.counters.tombstonesPurged++;
    }
  }
}

function* tombstonesOf({ store }: DhtState): Generator<[string, Entry]> {
  for (const key of store.tombstones) yield [key, getEntry(store, key) as Entry];
}
