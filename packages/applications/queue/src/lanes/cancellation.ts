/**
 * Cancels and purges messages. The ready log and the chains of ordering keys cannot have gaps, so a cancelled message stays
 * there as a *tombstone*, and is deleted when it reaches the front.
 */

import { threshold } from '@troupe/protocol/internal';
import { type Entry, KEYS, type MessageState, RANK_ZERO, type RememberedId } from '../data/format.ts';
import { isUpTo } from '../data/message-ids.ts';
import type { Lane } from './lane.ts';
import { type Cursor, type Found, list } from './lookup.ts';

const PURGE_PAGE = threshold('queue.cancellation.purgePage', 128, [1, 2, 5]);
/** Each round of a sweep deletes the tombstones at the front, and can bring those that they blocked there. */
const SWEEP_ROUNDS = threshold('queue.cancellation.sweepRounds', 16, [1, 2, 5]);

export interface Purge {
  readonly lane: string;
  readonly states: readonly MessageState[];
  /** The reply to the previous request of this purge. */
  readonly progress: PurgeProgress | undefined;
}

export interface PurgeProgress {
  /** Later messages were enqueued during the purge, and are kept. */
  readonly lastId: number;
  readonly count: number;
  readonly cursor: Cursor | undefined;
  readonly isDone: boolean;
}

export async function cancel(lane: Lane, { key, state, entry }: Found): Promise<void> {
  const counts = lane.state;
  const log = `${lane.name}/r/`;
  await freeId(lane, entry);
  if (state === 'dead') return void (await lane.resolve(entry.id, false));
  // Its ordering key stays taken until its consumer has aborted the handler.
  if (state === 'active') return void counts.aborting.add(Number(key.slice(log.length)));
  lane.dropLocator(entry);
  if (state === 'blocked' || key.startsWith(log)) {
    counts.tombstones[state === 'blocked' ? 'blocked' : 'ready']++;
    return lane.items.put(key, { ...entry, isCancelled: true });
  }
  lane.ctx.items.delete(key);
  counts.delayed--;
  if (state === 'ready') counts.ranked[entry.dueAt < RANK_ZERO ? 'early' : 'late']--;
  await lane.finish(entry);
}

/** Forgets the deduplication id of a message, unless a later message has taken it. A retry of its call stays a duplicate. */
export async function freeId({ ctx: { items } }: Lane, { id, deduplicationId, callId }: Entry): Promise<void> {
  if (deduplicationId === undefined) return;
  const known = await items.get<RememberedId>(KEYS.id(deduplicationId));
  if (known?.[0] !== id || known[3] !== undefined) return;
  for (const key of [KEYS.id(deduplicationId), KEYS.expiry(known[2], deduplicationId)]) items.delete(key);
  if (callId === undefined) return;
  items.put(KEYS.id(callId), known);
  items.put(KEYS.expiry(known[2], callId), callId);
}

/** Deletes tombstones from the front, so that their space is freed without a consumer. Returns whether none is left there. */
export async function sweep(lane: Lane): Promise<boolean> {
  for (let round = 0, left = PURGE_PAGE.value; round < SWEEP_ROUNDS.value && left > 0; round++) {
    const front = lane.state.tombstones.ready > 0 ? await lane.peek(1) : [];
    const tombstones = front.filter(({ isCancelled }) => isCancelled);
    if (tombstones.length === 0) return true;
    left -= tombstones.length;
    await Promise.all(tombstones.map((entry) => lane.dropTombstone(entry)));
  }
  return false;
}

/** Purges one page. */
export async function purge(lane: Lane, newestId: number, request: Purge): Promise<PurgeProgress> {
  const { lastId = newestId, count = 0, cursor } = request.progress ?? {};
  const page = await list(lane, request.states, cursor, PURGE_PAGE.value);
  const doomed = page.found.filter(({ entry }) => isUpTo(entry.id, lastId));
  await Promise.all(doomed.map((found) => cancel(lane, found)));
  const isSwept = await sweep(lane);
  const isDone = isSwept && page.cursor === undefined;
  return { lastId, count: count + doomed.length, cursor: page.cursor ?? { range: Infinity, after: undefined }, isDone };
}
