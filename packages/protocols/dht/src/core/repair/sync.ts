/**
 * Pulls missing versions from other replicas by comparing Merkle trees (Dynamo §4.7). Anti-entropy, range transfers,
 * `check` and `repair` all use this exchange: compare the roots, then pull the differing leaves chunk by chunk.
 */
import { assert, type NodeId, type RequestId } from '@troupe/protocol';
import { covers, type Entry, entryBytes } from '../data/entry.ts';
import { getEntry, leavesOf } from '../data/merkle-store.ts';
import type { BodyOf, Cursor } from '../messages/messages.ts';
import type { TransferProgress } from '../messages/requests.ts';
import type { Replicas } from '../ring/placement.ts';
import { mergeKey, send, sendWhenDurable } from '../state/journal.ts';
import { PROBED_BYTES_MIN, sendProbe } from '../state/probe.ts';
import type { DhtState, Job, Step } from '../state/state.ts';

const SAMPLES_MAX = 100;
const START: Cursor = [0, null];

/** Lists the peers that `peersOf` returns for any partition, each with its partitions. */
export function sourcesOf(
  { self, view }: DhtState,
  peersOf: (replicas: Replicas) => readonly NodeId[],
): Job['sources'] {
  const byPeer = new Map(view.active.map((peer): [NodeId, number[]] => [peer, []]));
  for (const [partition, replicas] of view.placement.entries()) {
    for (const peer of peersOf(replicas)) if (peer !== self) byPeer.get(peer)?.push(partition);
  }
  return [...byPeer].flatMap(([peer, partitions]) => (partitions.length > 0 ? [{ peer, partitions }] : []));
}

/** Lists the other owners of this member's partitions. */
export function coOwners(state: DhtState): Job['sources'] {
  return state.view.me === null ? [] : sourcesOf(state, ({ owners }) => (owners.includes(state.self) ? owners : []));
}

export function startJob(
  step: Step,
  purpose: Job['purpose'],
  sources: Job['sources'],
  request: RequestId | null,
): void {
  const job: Job = {
    purpose,
    request,
    sources,
    cursor: null,
    id: null,
    askedAt: step.now,
    sentAt: step.now,
    behind: 0,
    samples: [],
    unreachable: [],
  };
  step.state.jobs.push(job);
  proceed(step, job);
}

/** Pulls the next chunk of a paced transfer, and replies when it has arrived. */
export function requestTransfer(step: Step, request: RequestId | null): void {
  const { state } = step;
  if (request !== null) state.transfer.requests.push(request);
  const job = state.jobs.find(({ purpose }) => purpose === 'transfer');
  if (job === undefined) reportTransfer(step);
  else if (job.id === null) ask(step, job);
}

export function progressOf({ view, transfer: { done, total, keys, bytes } }: DhtState): TransferProgress {
  return { kind: 'transfer', epoch: view.ring.epoch, done, total, keys, bytes };
}

/** Resends unanswered requests with a backoff. After a timeout, a transfer keeps trying and any other job skips the peer. */
export function retryJobs(step: Step): void {
  const { state, now } = step;
  const { retryTicks, timeoutTicks } = state.settings;
  for (const job of state.jobs) {
    if (job.id === null) continue;
    if (now - job.askedAt < timeoutTicks) {
      if (now - job.sentAt >= retryTicks + Math.max(0, job.sentAt - job.askedAt)) repeat(step, job, job.id);
    } else if (job.purpose === 'transfer') {
      // A timeout of at most `retryTicks` has left no time for a resend.
      if (job.sentAt <= job.askedAt) repeat(step, job, job.id);
      job.askedAt = now;
      reportTransfer(step);
    } else {
      job.unreachable.push(...job.sources.splice(0, 1).map(({ peer }) => peer));
      job.cursor = null;
      proceed(step, job);
    }
  }
}

/** Ends all jobs before a ring change. */
export function abortJobs(step: Step): void {
  for (const job of step.state.jobs) {
    job.unreachable.push(...job.sources.map(({ peer }) => peer));
    endJob(step, job);
  }
}

export function onCompare(step: Step, from: NodeId, { id, partitions, roots }: BodyOf<'compare'>): void {
  const ours = step.state.store.roots;
  const differing = partitions.filter((partition, i) => ours[partition] !== roots[i]);
  if (differing.length > 0) step.state.hasChanged = true;
  // The epoch must be durable first. Otherwise this member could restart in the old epoch and acknowledge a write that
  // the new owner never pulls.
  sendWhenDurable(step, from, { kind: 'compared', id, partitions: differing });
}

export function onCompared(step: Step, { id, partitions }: BodyOf<'compared'>): void {
  const probed = step.state.jobs.find(({ probe }) => probe === id);
  if (probed?.id != null) return transmit(step, probed, probed.id);
  const job = step.state.jobs.find((candidate) => candidate.id === id);
  const source = job?.sources[0];
  if (job === undefined || source === undefined || job.cursor !== null) return;
  const differing = new Set(partitions);
  const remaining = source.partitions.filter((partition) => differing.has(partition));
  setRemaining(step, job, remaining);
  proceed(step, job);
}

export function onPull(step: Step, from: NodeId, { id, partition, hashes, cursor }: BodyOf<'pull'>): void {
  const { store, settings } = step.state;
  const keys: string[] = [];
  const entries: Entry[] = [];
  let bytes = 0;
  for (const [index, leaf] of leavesOf(store, partition).entries()) {
    if (index < cursor[0] || leaf === null || leaf.hash === hashes[index]) continue;
    const after = index === cursor[0] ? cursor[1] : null;
    for (const key of [...leaf.entries.keys()].sort()) {
      if (after !== null && key <= after) continue;
      const entry = leaf.entries.get(key) as Entry;
      keys.push(key);
      entries.push(entry);
      bytes += entryBytes(key, entry);
      if (bytes < settings.chunkBytes) continue;
      send(step, from, { kind: 'chunk', id, keys, entries, cursor: [index, key] });
      return;
    }
  }
  send(step, from, { kind: 'chunk', id, keys, entries, cursor: null });
}

export function onChunk(step: Step, { id, keys, entries, cursor }: BodyOf<'chunk'>): void {
  const { state } = step;
  const job = state.jobs.find((candidate) => candidate.id === id);
  const source = job?.sources[0];
  if (job === undefined || source === undefined || job.cursor === null) return;
  const { purpose } = job;
  const bytes = keys.reduce((sum, key, i) => sum + entryBytes(key, entries[i] as Entry), 0);
  if (bytes >= PROBED_BYTES_MIN) job.hasLargeChunks = true;
  if (purpose === 'transfer') state.transfer.bytes += bytes;
  for (const [i, key] of keys.entries()) {
    const entry = entries[i] as Entry;
    const isNew = purpose === 'check' ? !covers(getEntry(state.store, key), entry) : mergeKey(state, key, entry);
    if (!isNew) continue;
    if (job.behind++ < SAMPLES_MAX) job.samples.push({ key, peer: source.peer });
    if (purpose === 'transfer') state.transfer.keys++;
    else if (purpose !== 'check') state.counters.antiEntropyRepairs++;
  }
  if (cursor === null) setRemaining(step, job, source.partitions.slice(1));
  else job.cursor = cursor;
  proceed(step, job);
}

function setRemaining({ state }: Step, job: Job, partitions: readonly number[]): void {
  const source = job.sources[0] as Job['sources'][number];
  if (job.purpose === 'transfer') state.transfer.done += source.partitions.length - partitions.length;
  assert(state.transfer.done <= state.transfer.total, 'a transfer to count each partition of a source once');
  source.partitions = partitions;
  job.cursor = partitions.length === 0 ? null : START;
  if (partitions.length === 0) job.sources.shift();
}

function proceed(step: Step, job: Job): void {
  const isTransfer = job.purpose === 'transfer';
  job.id = null;
  if (isTransfer) reportTransfer(step);
  if (job.sources.length === 0) endJob(step, job);
  else if (!isTransfer || !step.state.settings.pacedTransfers) ask(step, job);
}

function ask(step: Step, job: Job): void {
  job.id = step.state.nextId++;
  job.askedAt = step.now;
  transmit(step, job, job.id);
}

function repeat(step: Step, job: Job, id: number): void {
  if (job.cursor === null || !job.hasLargeChunks) return transmit(step, job, id);
  job.sentAt = step.now;
  job.probe = sendProbe(step, (job.sources[0] as Job['sources'][number]).peer, job.probe);
}

function transmit(step: Step, job: Job, id: number): void {
  const { store, full, self } = step.state;
  const { peer, partitions } = job.sources[0] as Job['sources'][number];
  const { cursor } = job;
  job.sentAt = step.now;
  job.probe = null;
  // A transfer can bring any amount of data, so it waits for free memory.
  if (cursor !== null && job.purpose === 'transfer' && full.includes(self)) return;
  if (cursor === null) {
    send(step, peer, {
      kind: 'compare',
      id,
      partitions,
      roots: partitions.map((index) => store.roots[index] as number),
    });
    return;
  }
  const partition = partitions[0] as number;
  const hashes = leavesOf(store, partition).map((leaf) => leaf?.hash ?? 0);
  send(step, peer, { kind: 'pull', id, partition, hashes, cursor });
}

function endJob(step: Step, job: Job): void {
  const { state, out } = step;
  const { request, behind, samples, unreachable } = job;
  state.jobs = state.jobs.filter((other) => other !== job);
  if (request !== null) out.reply(request, { kind: 'sync', member: state.self, behind, samples, unreachable });
  if (job.purpose === 'transfer') reportTransfer(step);
}

function reportTransfer({ state, out }: Step): void {
  for (const request of state.transfer.requests.splice(0)) out.reply(request, progressOf(state));
}
