/**
 * Serves the requests that clients send straight to a replica. Whatever it declines goes to a coordinator instead.
 *
 * A client stamps its own writes, so a delayed one could arrive after a later delete has been purged. A write is
 * therefore accepted only under a reservation. That is an open batch, for which a purge waits, and it times out.
 */
import type { RequestId } from '@troupe/protocol';
import { type Threshold, threshold } from '@troupe/protocol/internal';
import {
  contextOfEntry,
  type Entry,
  entryBytes,
  hashEntry,
  mergeEntries,
  type Register,
  registerOf,
  valuesOf,
} from '../data/entry.ts';
import { prefetch } from '../data/merkle-store.ts';
import type { Result, Value } from '../data/operations.ts';
import {
  type FetchRequest,
  LARGE_REPLY_BYTES,
  REPLY_BYTES_MAX,
  type ReserveRequest,
  type StoreRequest,
  writeAt,
} from '../messages/direct-requests.ts';
import { partitionOf } from '../ring/placement.ts';
import { mayServe } from '../state/admission.ts';
import { currentEntry } from '../state/expiry.ts';
import { isBacklogged, mergeKey, replyWhenDurable } from '../state/journal.ts';
import { quorumOf } from '../state/quorum.ts';
import type { Step } from '../state/state.ts';
import { openBatch, runBatch } from './coordinator.ts';

/** A member with this many open batches declines reservations. */
const BATCHES_MAX: Threshold = threshold('dht.direct-replica.batchesMax', 16_384, [1, 2, 5]);

export function onFetch(step: Step, id: RequestId | null, request: FetchRequest): void {
  const { state, out } = step;
  if (!serves(step, request.epoch, true) || (request.durable && isBacklogged(state)))
    return decline(step, id, request.epoch);
  const hasSiblings = state.view.ring.layout.conflicts === 'siblings';
  const values: (Value | Result | null)[] = [];
  const versions: number[] = [];
  const hashes = prefetch(state.store, request.keys);
  const comparedHashes = prefetch(state.store, request.compared);
  for (let i = 0, bytes = 0; i < request.keys.length && bytes < LARGE_REPLY_BYTES.value; i++) {
    const entry = currentEntry(step, request.keys[i] as string, hashes[i]);
    bytes += entryBytes('', entry);
    if (bytes > REPLY_BYTES_MAX.value && !request.large) break;
    if (hasSiblings) values.push({ kind: 'read', values: valuesOf(entry), context: contextOfEntry(entry) });
    else values.push(entry === null ? null : (entry as Register)[2]);
    versions.push(versionOf(entry));
  }
  const compared = request.compared.map((key, i) => versionOf(currentEntry(step, key, comparedHashes[i])));
  if (state.accessed !== undefined) state.accessed.fetched = request.keys.concat(request.compared);
  state.counters.reads += values.length;
  const reply = { kind: 'fetched', values, versions, compared, token: state.clock } as const;
  if (request.durable) replyWhenDurable(step, id, reply);
  else out.reply(id, reply);
}

export function onReserve(step: Step, id: RequestId | null, { epoch, token }: ReserveRequest): void {
  const { state, out, now, rules } = step;
  const canStore =
    state.journal.failure === null && state.batches.size < BATCHES_MAX.value && !state.full.includes(state.self);
  if (!canStore || isBacklogged(state) || !serves(step, epoch, false)) return decline(step, id, epoch);
  const reservation = openBatch(step, token, epoch).id;
  out.reply(id, { kind: 'reserved', reservation, stamp: rules.stamp(state.clock, now), now });
}

export function onStore(step: Step, id: RequestId | null, request: StoreRequest): void {
  const { state } = step;
  const { ring } = state.view;
  const { keys, values, offsets, options, stamp, writer, now } = request;
  const batch = state.batches.get(request.reservation);
  if (batch?.isReserved !== true) return decline(step, id, ring.epoch);
  const entries = new Array<Register>(keys.length);
  let offsetMax = -Infinity;
  for (let i = 0; i < keys.length; i++) {
    const value = values[i] as Value | null;
    const offset = offsets[i] as number;
    entries[i] = registerOf(stamp + offset, writer, value, now, value === null ? undefined : options?.[i]?.ttl);
    if (offset > offsetMax) offsetMax = offset;
  }
  state.clock = Math.max(state.clock, stamp + offsetMax);
  if (batch.clientEpoch !== ring.epoch) {
    // The client's quorums belong to an earlier ring, so this member finishes the writes as their coordinator.
    const writes = keys.map((_, i) => writeAt(request, i));
    return runBatch(step, batch, id, writes, (operation, i) => {
      const partition = partitionOf(ring.layout, operation.key);
      const quorum = quorumOf(step, operation, partition);
      return { operation, partition, phase: 'write', quorum, entry: entries[i] as Entry, answered: [], answers: [] };
    });
  }
  state.batches.delete(request.reservation);
  const hashes = prefetch(state.store, keys);
  for (let i = 0; i < keys.length; i++)
    mergeKey(state, keys[i] as string, entries[i] as Entry, mergeEntries, hashes[i]);
  state.counters.writes += request.counted;
  replyWhenDurable(step, id, { kind: 'stored' });
}

function serves({ state, rules }: Step, epoch: number, isRead: boolean): boolean {
  return state.view.me !== null && rules.acceptsEpoch(epoch, state.view.ring.epoch) && mayServe(state, isRead);
}

function decline({ state: { view }, out }: Step, id: RequestId | null, epoch: number): void {
  out.reply(id, { kind: 'declined', ring: view.ring.epoch > epoch ? view.ring : null });
}

function versionOf(entry: Entry | null): number {
  return entry === null ? -1 : hashEntry(0, entry);
}
