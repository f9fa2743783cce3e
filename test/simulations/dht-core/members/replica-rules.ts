/** The answers that follow from a member's entries alone. */

import type { Column, DhtRequest, Entry, Layout, ListRequest } from '@troupe/dht';
import { hashKey } from '@troupe/hash-ring';
import type { NodeId, RequestId } from '@troupe/protocol';
import { hashEntry } from '../../../../packages/dht/src/core/data/entry.ts';
import { PAGE_BYTES_MAX, SCANNED_KEYS_MAX } from '../../../../packages/dht/src/core/member/scan.ts';
import {
  type FetchRequest,
  LARGE_REPLY_BYTES,
  REPLY_BYTES_MAX,
} from '../../../../packages/dht/src/core/messages/direct-requests.ts';
import type { BodyOf, Cursor } from '../../../../packages/dht/src/core/messages/messages.ts';
import {
  chunksOf,
  columnsOf,
  isDeleted,
  isStamped,
  liveValues,
  type Row,
  readOf,
  rowSize,
  rowsOf,
  sizeOf,
} from '../reference/versions.ts';
import { check, expect, sum } from '../run.ts';
import type { Effect, Expected } from './expected.ts';
import { PROPERTIES } from './properties.ts';

const leafOf = ({ partitions, leaves }: Layout, key: string): number =>
  Math.floor((hashKey(key) * partitions * leaves) / 2 ** 32);

/** Returns the positions that follow a cursor, by leaf and then by key. */
export function positionsAfter(
  layout: Layout,
  keys: Iterable<string>,
  [first, after]: Cursor,
): (readonly [number, string])[] {
  return [...keys]
    .sort()
    .map((key) => [leafOf(layout, key), key] as const)
    .filter(([leaf, key]) => leaf > first || (leaf === first && (after === null || key > after)))
    .sort((a, b) => a[0] - b[0]);
}

export function declines(member: Expected, epoch: number, isRead: boolean): boolean {
  return member.me === undefined || member.isOutdated || epoch !== member.ring.epoch || member.isCutOff(isRead);
}

function answers(member: Expected, isDurable: boolean, effect: Effect): void {
  if (isDurable) member.acknowledges(PROPERTIES.replica, effect);
  else member.emits(PROPERTIES.replica, effect);
}

export function onWrite(member: Expected, from: NodeId, body: BodyOf<'write'>): void {
  const { id, indexes } = body;
  for (const [key, entry] of rowsOf(body))
    if (member.merge(key, entry) && !member.holds(key)) member.count('hintsStored');
  answers(member, indexes.length > 0, member.message(from, { kind: 'written', id, indexes }));
}

export function onRead(member: Expected, from: NodeId, { id, indexes, keys, durable }: BodyOf<'read'>): void {
  for (let next = 0; next < keys.length; ) {
    const first = next;
    const entries: (Entry | null)[] = [];
    while (next < keys.length && sum(entries, sizeOf) < member.settings.chunkBytes)
      entries.push(member.read(keys[next++] as string));
    answers(
      member,
      durable,
      member.message(from, { kind: 'values', id, indexes: indexes.slice(first, next), entries }),
    );
  }
}

export function onFetch(
  member: Expected,
  to: RequestId | null,
  { epoch, keys, compared, large, durable }: FetchRequest,
): void {
  if (declines(member, epoch, true) || (durable && member.isBacklogged))
    return member.replies(PROPERTIES.replica, to, { kind: 'declined', ring: member.ringAfter(epoch) });
  const { layout } = member.ring;
  const entries: (Entry | null)[] = [];
  for (const key of keys) {
    const bytes = sum(entries, sizeOf);
    if (bytes >= LARGE_REPLY_BYTES.value || (!large && bytes + sizeOf(member.read(key)) > REPLY_BYTES_MAX.value)) break;
    entries.push(member.read(key));
  }
  const versionOf = (entry: Entry | null): number => (entry === null ? -1 : hashEntry(0, entry));
  const body = {
    values: entries.map((entry) =>
      layout.conflicts === 'siblings' ? readOf(layout, entry) : (liveValues(entry)[0] ?? null),
    ),
    versions: entries.map(versionOf),
    compared: compared.map((key) => versionOf(member.read(key))),
    token: member.clock,
  };
  member.count('reads', entries.length);
  expect(PROPERTIES.replica, 'The fetched keys', member.actual.accessed?.fetched, [...keys, ...compared]);
  answers(member, durable, { to, body });
}

export function onCompare(member: Expected, from: NodeId, { id, partitions, roots }: BodyOf<'compare'>): void {
  const differing = partitions.filter((partition, i) => member.actual.store.roots[partition] !== roots[i]);
  member.hasActivity ||= differing.length > 0;
  member.acknowledges(PROPERTIES.sync, member.message(from, { kind: 'compared', id, partitions: differing }));
}

export function onPull(member: Expected, from: NodeId, { id, partition, hashes, cursor }: BodyOf<'pull'>): void {
  const {
    ring: { layout },
    settings: { chunkBytes },
    entries,
  } = member;
  const base = partition * layout.leaves;
  expect(PROPERTIES.sync, 'The number of leaf hashes', hashes.length, layout.leaves);
  const rows = positionsAfter(layout, entries.keys(), [base + cursor[0], cursor[1]])
    .filter(([leaf]) => leaf < base + layout.leaves && member.actual.store.leaves[leaf]?.hash !== hashes[leaf - base])
    .map(([, key]): Row => [key, entries.get(key) as Entry]);
  const [chunk = []] = chunksOf(rows, chunkBytes, rowSize);
  const last = chunk.at(-1)?.[0] as string;
  const next: Cursor | null = sum(chunk, rowSize) < chunkBytes ? null : [leafOf(layout, last) - base, last];
  member.sends(PROPERTIES.sync, from, { kind: 'chunk', id, ...columnsOf(chunk), cursor: next });
}

function isPageFull(rows: readonly Row[], limit: number, examined: number): boolean {
  return rows.length >= limit || examined >= SCANNED_KEYS_MAX.value || sum(rows, rowSize) >= PAGE_BYTES_MAX.value;
}

function blanked(entry: Entry): Entry {
  if (isStamped(entry)) return [entry[0], entry[1], isDeleted(entry) ? null : ''];
  return entry.map(([actor, count, values]): Column => [actor, count, values.map(() => '')]);
}

export function listPage(member: Expected, { cursor, limit, prefix, withValues, epoch }: ListRequest): object {
  const rows: Row[] = [];
  const end = positionsAfter(member.ring.layout, member.entries.keys(), cursor).find(([, key], i) => {
    const entry = key.startsWith(prefix) && member.read(key);
    if (entry) rows.push([key, withValues ? entry : blanked(entry)]);
    return isPageFull(rows, limit, i + 1);
  });
  return { ...columnsOf(rows), cursor: end ?? null, generation: member.generation, ring: member.ringAfter(epoch) };
}

/** A page of a scan consists of whole leaves. */
export function scanPage(
  member: Expected,
  { cursor, limit, prefix = '' }: Extract<DhtRequest, { kind: 'scan' }>,
): object {
  const { leaves } = member.actual.store;
  const rows: Row[] = [];
  let next = cursor;
  for (let examined = 0; next < leaves.length && !isPageFull(rows, limit, examined); next++) {
    for (const key of leaves[next]?.entries.keys() ?? []) {
      const entry = key.startsWith(prefix) && member.read(key);
      if (entry && !isDeleted(entry)) rows.push([key, entry]);
      examined++;
    }
  }
  return {
    items: rows.map(([key, entry]) => ({ key, values: liveValues(entry) })),
    cursor: next < leaves.length ? next : null,
  };
}

/** Recomputes everything that the store maintains incrementally. */
export function auditStore({ actual: { store, actors }, entries, ring: { layout }, tombstones }: Expected): void {
  const hashOf = (rows: readonly Row[]): number =>
    rows.reduce((hash, [key, entry]) => (hash + hashEntry(hashKey(key), entry)) % 2 ** 48, 0);
  const leaves = store.leaves.map((): Row[] => []);
  for (const row of entries) leaves[leafOf(layout, row[0])]?.push(row);
  const partitions = chunksOf(leaves, layout.leaves, () => 1).map((each) => each.flat());
  expect(
    PROPERTIES.store,
    'The leaves',
    store.leaves.map((leaf) => leaf && [leaf.hash, leaf.entries.size]),
    leaves.map((rows) => (rows.length === 0 ? null : [hashOf(rows), rows.length])),
  );
  expect(PROPERTIES.store, 'The roots', store.roots, partitions.map(hashOf));
  expect(
    PROPERTIES.store,
    'The memory',
    store.bytes,
    sum(entries, (row) => 160 + rowSize(row)),
  );
  expect(PROPERTIES.store, 'The tombstones', [...store.tombstones].sort(), [...tombstones].sort());
  check(
    PROPERTIES.store,
    'only stored keys have an actor',
    actors.keys().every((key) => entries.has(key)),
  );
  check(PROPERTIES.store, 'only times are listed as expiries', store.expiries.values().every(Number.isFinite));
}
