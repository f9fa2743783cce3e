/**
 * Lists the messages of a lane, and finds one by its id.
 *
 * Finding a waiting message needs a *locator*, an item with its current key. Most queues never look a message up, so a
 * lane gets its locators with the first lookup, page by page, and keeps them from then on.
 */

import { threshold } from '@troupe/protocol/internal';
import {
  depthOf,
  type Entry,
  KEYS,
  type LaneState,
  type MessageState,
  RANK_END,
  RANK_ZERO,
  RANKED_POSITIONS,
  type RememberedId,
  type State,
} from '../data/format.ts';
import { withPayloads } from '../data/payloads.ts';
import type { Lane } from './lane.ts';

const PAGE_MAX = threshold('queue.lookup.pageMax', 1_000, [1, 2, 5]);
/** The most priorities among which the oldest ready message is sought. Those that are delivered last come first. */
const RANKS_MAX = 8;

export interface Found {
  readonly key: string;
  readonly state: MessageState;
  readonly entry: Entry;
  /** The wall-clock time at which a delayed message is due. */
  readonly runAt?: number;
}

/** Where a listing continues: the index of a range of keys, and the last key that was read in it. */
export interface Cursor {
  readonly range: number;
  readonly after: string | undefined;
}

type Range = readonly [state: MessageState, from: string, before: string];

/** The ranges are in the order in which a message passes them, so a listing does not miss a message that advances. */
export function rangesOf({ name, state }: Pick<Lane, 'name' | 'state'>): Range[] {
  const all = (folder: string): [string, string] => [`${name}/${folder}/`, `${name}/${folder}0`];
  const rank = (value: number): string => KEYS.timed(name, 'delayed', value);
  const [head, ranked] = [KEYS.ready(name, state.head), KEYS.ready(name, RANKED_POSITIONS)];
  return [
    ['blocked', ...all('b')],
    ['delayed', rank(RANK_END), all('delayed')[1]],
    ['delayed', ...all('suspect')],
    ['ready', rank(0), rank(RANK_ZERO)],
    ['ready', head, ranked],
    ['ready', rank(RANK_ZERO), rank(RANK_END)],
    ['active', all('r')[0], head],
    ['active', ranked, all('r')[1]],
    ['dead', ...all('x')],
  ];
}

const rangeAt = (ranges: readonly Range[], key: string): number =>
  ranges.findIndex(([, from, before]) => key >= from && key < before);

const stateAt = (ranges: readonly Range[], key: string): MessageState | undefined => ranges[rangeAt(ranges, key)]?.[0];

const foundAt = ({ offset }: Lane, key: string, state: MessageState, entry: Entry): Found =>
  state === 'delayed' ? { key, state, entry, runAt: entry.dueAt - offset } : { key, state, entry };

const isWaiting = (state: MessageState | undefined): boolean =>
  state !== undefined && state !== 'active' && state !== 'dead';

/** Returns a page from one range. It can be empty, and the listing has ended only when there is no cursor. */
export async function list(
  lane: Lane,
  states: readonly MessageState[],
  cursor: Cursor | undefined,
  limit: number,
): Promise<{ found: Found[]; cursor: Cursor | undefined }> {
  for (const [range, [state, from, before]] of rangesOf(lane).entries()) {
    if (range < (cursor?.range ?? 0) || !states.includes(state)) continue;
    const after = range === cursor?.range ? cursor.after : undefined;
    const page = await lane.ctx.items.range<Entry>({ from, before, after, limit });
    const found = page
      .filter(([, entry]) => !entry.isCancelled)
      .map(([key, entry]) => foundAt(lane, key, state, entry));
    // A short page ends its range, which producers may keep extending. Only dead letters can fill a page by their size.
    const isLast = page.length < limit && state !== 'dead';
    const next = isLast ? { range: range + 1, after: undefined } : { range, after: page.at(-1)?.[0] };
    if (page.length > 0) return { found, cursor: next };
  }
  return { found: [], cursor: undefined };
}

/** Like `list`, with as many payloads as fit in a reply. */
export async function listWithPayloads(
  ...[lane, states, cursor, limit]: Parameters<typeof list>
): ReturnType<typeof list> {
  const page = await list(lane, states, cursor, limit);
  const entries = await withPayloads(
    page.found.map(({ entry }) => entry),
    lane.ctx,
  );
  const found = entries.map((entry, index) => ({ ...(page.found[index] as Found), entry }));
  if (found.length === page.found.length) return { found, cursor: page.cursor };
  const after = found.at(-1)?.key as string;
  return { found, cursor: { range: rangeAt(rangesOf(lane), after), after } };
}

/** Writes one more page of locators. Returns whether every waiting message has one. */
export async function buildLocators(lane: Lane): Promise<boolean> {
  const { name, state, ctx } = lane;
  const locators = (state.locators ??= { builtTo: `${name}/`, stamp: '' });
  if (locators.builtTo === undefined) return true;
  const page = await ctx.items.range<Entry>({ after: locators.builtTo, before: `${name}/x/`, limit: PAGE_MAX.value });
  const ranges = rangesOf(lane);
  // Outdated locators sort before all messages.
  for (const [key, entry] of page)
    if (key.startsWith(`${name}/a/`)) ctx.items.delete(key);
    else if (isWaiting(stateAt(ranges, key)) && !entry.isCancelled) ctx.items.put(KEYS.locator(name, entry.id), key);
  locators.builtTo = page.length < PAGE_MAX.value ? undefined : page.at(-1)?.[0];
  return locators.builtTo === undefined;
}

const stampOf = ({ lastId }: State, { head, tail, depth, delayed, retried, lastSuspect }: LaneState): string =>
  [lastId, head, tail, depth, delayed, retried, lastSuspect].join();

/** Records that the locators are up to date. Release 0.2 moves messages without them, and without a new stamp. */
export function stampLocators(state: State): void {
  for (const lane of state.lanes.values()) if (lane.locators !== undefined) lane.locators.stamp = stampOf(state, lane);
}

export function checkLocators(state: State): void {
  for (const [name, lane] of state.lanes)
    if (lane.locators !== undefined && lane.locators.stamp !== stampOf(state, lane)) lane.locators.builtTo = `${name}/`;
}

/** Finds a message by its id or its deduplication id. The locators must have been built. */
export async function find(lane: Lane, target: number | string): Promise<Found | undefined> {
  if (typeof target === 'string') {
    const known = await lane.ctx.items.get<RememberedId>(KEYS.id(target));
    return known && lane.now < known[2] ? await find(lane, known[0]) : undefined;
  }
  return (await findInactive(lane, target)) ?? (await activeOf(lane)).find(({ entry }) => entry.id === target);
}

/** Returns the ids of the messages that can still be delivered, including dead letters. Without locators, it returns all. */
export async function unfinished(lane: Lane, ids: readonly number[]): Promise<readonly number[]> {
  if (depthOf(lane.state) + lane.state.dead === 0) return [];
  if (!(await buildLocators(lane))) return ids;
  const active = new Set((await activeOf(lane)).map(({ entry }) => entry.id));
  const inactive = await Promise.all(ids.map((id) => findInactive(lane, id)));
  return ids.filter((id, index) => active.has(id) || inactive[index] !== undefined);
}

async function findInactive(lane: Lane, id: number): Promise<Found | undefined> {
  const key = (await lane.ctx.items.get<string>(KEYS.locator(lane.name, id))) ?? KEYS.dead(lane.name, id);
  const entry = await lane.ctx.items.get<Entry>(key);
  return entry?.id === id ? foundAt(lane, key, stateAt(rangesOf(lane), key) as MessageState, entry) : undefined;
}

async function activeOf(lane: Lane): Promise<Found[]> {
  const positions = [...lane.state.leases.values()].flatMap((lease) => lease.positions);
  const keys = positions.map((position) => KEYS.ready(lane.name, position));
  const active = await Promise.all(keys.map((each) => lane.items.get<Entry>(each)));
  return active.flatMap((entry, index) => (entry ? [{ key: keys[index] as string, entry, state: 'active' }] : []));
}

/** Returns for how long the message at the front has been due without a consumer, in milliseconds. */
export async function oldestAge(lane: Lane): Promise<number> {
  const { name, state, now, offset, ctx } = lane;
  const fronts = (await lane.peek(1)).filter(({ isCancelled }) => !isCancelled);
  const first = async (from: number, before: number, reverse = false): Promise<Entry[]> => {
    const range = { from: KEYS.timed(name, 'delayed', from), before: KEYS.timed(name, 'delayed', before) };
    return (await ctx.items.range<Entry>({ ...range, reverse, limit: 1 })).map(([, entry]) => entry);
  };
  if (state.dueAt.delayed <= now) fronts.push(...(await first(RANK_END, now)));
  // The time in the state may be that of a suspect which has been cancelled.
  const suspects =
    state.dueAt.suspect < now ? await ctx.items.range<Entry>({ prefix: `${name}/suspect/`, limit: 1 }) : [];
  for (let left = RANKS_MAX, before = RANK_END; left > 0 && state.dueAt.delayed < RANK_END; left--) {
    const [last] = await first(0, before, true);
    if (last === undefined) break;
    fronts.push(...(await first(last.dueAt, before)));
    before = last.dueAt;
  }
  const dueTimes = fronts.map(({ enqueuedAt, dueAt, wasDueAt = 0 }) => Math.max(enqueuedAt + offset, dueAt, wasDueAt));
  return now - Math.min(now, ...dueTimes, suspects[0]?.[1].dueAt ?? now);
}
