/** Lists the keys of a member in pages of bounded size, and merges the pages of several members. */
import { hashKey } from '@troupe/hash-ring';
import { compareIds, type NodeId } from '@troupe/protocol';
import { type Threshold, threshold } from '@troupe/protocol/internal';
import { type Entry, entryBytes, isTombstone, mergeEntries, valuesOf, withoutValues } from '../data/entry.ts';
import type { Cursor } from '../messages/messages.ts';
import type { ListReply, ListRequest, ScanReply } from '../messages/requests.ts';
import { rangeOf } from '../ring/placement.ts';
import type { Layout } from '../ring/ring.ts';
import { currentEntry } from '../state/expiry.ts';
import type { Step } from '../state/state.ts';

/** Bounds the work of a page whose prefix matches few keys. */
const SCANNED_KEYS_MAX: Threshold = threshold('dht.scan.scannedKeysMax', 16_384, [1, 2, 5]);
const PAGE_BYTES_MAX: Threshold = threshold('dht.scan.pageBytesMax', 2 ** 18, [1, 64, 1_024]);

/** Lists live keys with their values. The cursor is a leaf index, so a key that stays stored is listed exactly once. */
export function scan(step: Step, cursor: number, limit: number, prefix: string): ScanReply {
  const { leaves } = step.state.store;
  const items: ScanReply['items'][number][] = [];
  let [index, scanned, bytes] = [cursor, 0, 0];
  for (
    ;
    index < leaves.length && items.length < limit && scanned < SCANNED_KEYS_MAX.value && bytes < PAGE_BYTES_MAX.value;
    index++
  ) {
    for (const key of leaves[index]?.entries.keys() ?? []) {
      scanned++;
      const entry = key.startsWith(prefix) ? currentEntry(step, key) : null;
      if (entry === null || isTombstone(entry)) continue;
      items.push({ key, values: valuesOf(entry) });
      bytes += entryBytes(key, entry);
    }
  }
  return { kind: 'scan', items, cursor: index < leaves.length ? index : null };
}

/** Lists keys with their versions. It includes tombstones, which override the values of replicas that are behind. */
export function list(step: Step, { cursor: [first, after], limit, prefix, epoch, withValues }: ListRequest): ListReply {
  const { store, generation, view } = step.state;
  const ring = view.ring.epoch > epoch ? view.ring : null;
  const page = { kind: 'list', keys: [] as string[], entries: [] as Entry[], generation, ring } as const;
  let [scanned, bytes] = [0, 0];
  for (let index = first; index < store.leaves.length; index++) {
    const leaf = store.leaves[index];
    if (leaf == null) continue;
    for (const key of [...leaf.entries.keys()].sort()) {
      if (index === first && after !== null && key <= after) continue;
      const entry = key.startsWith(prefix) ? currentEntry(step, key) : null;
      if (entry !== null) {
        const versions = withValues === true ? entry : withoutValues(entry);
        page.keys.push(key);
        page.entries.push(versions);
        bytes += entryBytes(key, versions);
      }
      const isFull = ++scanned >= SCANNED_KEYS_MAX.value || page.keys.length >= limit || bytes >= PAGE_BYTES_MAX.value;
      if (isFull) return { ...page, cursor: [index, key] };
    }
  }
  return { ...page, cursor: null };
}

/** The live keys in a range of positions, and the position from which to continue, or `null` at the end. */
export interface MergedPage {
  readonly keys: string[];
  readonly entries: Entry[];
  readonly cursor: Cursor | null;
}

/**
 * Merges the members' replies to one `list` request, as far as all of them reach.
 *
 * @returns `undefined` if the request must be repeated, because a purge ran between the replies. One member may then have
 * listed a deleted value, and the others no longer its tombstone.
 */
export function mergePages(layout: Layout, pages: readonly ListReply[], limit: number): MergedPage | undefined {
  const generations = pages.map(({ generation }) => generation);
  if (Math.max(...generations) - Math.min(...generations) > 1) return undefined;
  const end = pages.flatMap(({ cursor }) => (cursor === null ? [] : [cursor])).sort(byPosition)[0] ?? null;
  const merged = new Map<string, Entry>();
  for (const { keys, entries } of pages) {
    for (const [i, key] of keys.entries()) merged.set(key, mergeEntries(merged.get(key) ?? null, entries[i] as Entry));
  }
  const live: (readonly [number, string])[] = [];
  for (const [key, entry] of merged) {
    const position = [rangeOf(hashKey(key), layout.partitions * layout.leaves), key] as const;
    if (!isTombstone(entry) && (end === null || byPosition(position, end) <= 0)) live.push(position);
  }
  const kept = live.sort(byPosition).slice(0, limit);
  const keys = kept.map(([, key]) => key);
  const entries = keys.map((key) => merged.get(key) as Entry);
  return { keys, entries, cursor: live.length > limit ? (kept.at(-1) as Cursor) : end };
}

function byPosition(a: Cursor, b: Cursor): number {
  return a[0] - b[0] || compareIds(a[1] as NodeId, b[1] as NodeId);
}
