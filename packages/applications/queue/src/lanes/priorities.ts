/**
 * The ready messages that have a priority. They wait in the index of delayed messages, with a *rank* in place of a time.
 * All ranks are in the past, so release 0.2 delivers these messages too.
 */

import { type Entry, KEYS, type LaneState, RANK_END, RANK_ZERO, RANKED_POSITIONS } from '../data/format.ts';
import type { Lane } from './lane.ts';

type Side = keyof LaneState['ranked'];

/** Returns up to `limit` of the messages that are delivered before the ready log, or after it. */
export async function peekRanked({ name, state, ctx }: Lane, side: Side, limit: number): Promise<Entry[]> {
  if (state.ranked[side] === 0 || limit <= 0) return [];
  const bounds = side === 'early' ? [0, RANK_ZERO] : [RANK_ZERO, RANK_END];
  const [from, before] = bounds.map((rank) => KEYS.timed(name, 'delayed', rank));
  const page = await ctx.items.range<Entry>({ from, before, limit });
  if (page.length < limit) state.ranked[side] = page.length;
  return page.map(([, entry]) => entry);
}

/** Makes a result of `peekRanked` active, and returns its position. */
export function takeRanked(lane: Lane, { wasDueAt = 0, ...entry }: Entry): number {
  const { name, state, ctx } = lane;
  const position = RANKED_POSITIONS + ++state.lastRanked;
  ctx.items.delete(KEYS.timed(name, 'delayed', entry.dueAt, entry.id));
  state.delayed--;
  state.ranked[entry.dueAt < RANK_ZERO ? 'early' : 'late']--;
  lane.activate(position, { ...entry, dueAt: wasDueAt });
  return position;
}
