/**
 * Catches up from the logs of other replicas. They report the digests that they executed, and the replica fetches the
 * batches that it lacks. It asks for more as soon as it has executed them, so it gains on a group that keeps writing.
 *
 * @paper Castro's thesis §5.2
 */
import type { NodeId } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import { startRetransmission, takeRetransmission } from '@troupe/state-machine';
import { type Batch, parseBatch } from './batch.ts';
import { type MessageOf, NULL_DIGEST } from './messages.ts';
import { sendingTicks } from './pacing.ts';
import { broadcast, nextPeer, type Replica, send } from './replica.ts';
import { isStalled, type PbftState, type Slot, slotAt } from './state.ts';
import { statusMessage } from './status.ts';

/** The number of sequence numbers whose batches are fetched concurrently. */
const FETCHED_SLOTS_MAX = threshold('pbft.catch-up.fetchedSlotsMax', 32, [2, 5]);

/** Returns the digest that this replica knows to be committed at a sequence number, also below its stable checkpoint. */
export function committedAt({ slots, retention }: PbftState, sequence: number): string | null {
  return slots.get(sequence)?.committed ?? retention.batches.get(sequence)?.digest ?? null;
}

/** Sends a peer the digests that this replica executed after `position`. */
export function reportExecuted(replica: Replica, peer: NodeId, position: number): void {
  const { state, settings } = replica;
  const digests: string[] = [];
  // After a restart, the replica does not know the digests that its latest snapshot covers.
  for (let at = position + 1; at <= Math.min(state.lastExecuted, position + settings.logWindow); at++) {
    const digest = committedAt(state, at);
    if (digest === null) break;
    digests.push(digest);
  }
  if (digests.length > 0) send(replica, peer, { kind: 'executed', first: position + 1, digests });
}

/** A digest that f+1 replicas executed is committed, because one of them is correct. */
export function onExecutedReport(replica: Replica, peer: NodeId, { first, digests }: MessageOf<'executed'>): void {
  const { state, settings, rules } = replica;
  for (const [i, digest] of digests.entries()) {
    if (!rules.isInWindow(state, first + i, 'executed')) continue;
    const slot = slotAt(state, first + i);
    if (slot.committed !== null) continue;
    slot.claims.set(peer, digest);
    if ([...slot.claims.values()].filter((other) => other === digest).length <= settings.faults) continue;
    slot.committed = digest;
    state.catchUp.goal = Math.max(state.catchUp.goal, first + i);
  }
}

/** Fetches the next reported batches, and asks for further reports once all have executed. */
export function advanceCatchUp(replica: Replica): void {
  const { state } = replica;
  const { catchUp } = state;
  if (catchUp.goal === 0) return;
  for (const [sequence, slot] of missingBatches(state))
    if (slot.fetchRetry === undefined) fetchBatch(replica, sequence, slot, false);
  if (state.lastExecuted < catchUp.goal || state.running !== null) return;
  catchUp.goal = 0;
  broadcast(replica, { ...statusMessage(replica), isStalled: true });
}

/** If the first missing batch is overdue, asks for all of them again, and prefers another peer from now on. */
export function retryFetches(replica: Replica): void {
  const { state, settings, now } = replica;
  const { catchUp } = state;
  if (!isStalled(state) || now - catchUp.executedAt < (catchUp.batchTicks ?? 0)) return;
  const missing = missingBatches(state);
  if (missing[0] === undefined) return;
  const { fetchRetry } = missing[0][1];
  if (fetchRetry !== undefined && !takeRetransmission(fetchRetry, now, fetchTimeout(state))) return;
  catchUp.lastSource = nextPeer(settings, catchUp.lastSource);
  for (const [sequence, slot] of missing) fetchBatch(replica, sequence, slot, true);
}

const fetchTimeout = ({ settings, catchUp }: PbftState): number => settings.retransmitTicks + (catchUp.batchTicks ?? 0);

/** Keeps a batch that a peer has sent. */
export function addBatch({ catchUp, settings }: PbftState, slot: Slot, batch: Batch): void {
  slot.batches.set(batch.digest, batch);
  // Each party may be sending on two connections: that of its replica, and that of a client.
  catchUp.batchTicks = sendingTicks(batch.bytes.length, 2 * settings.nodes.length);
}

export function lacksBatch({ committed, batches }: Slot): boolean {
  return committed !== null && committed !== NULL_DIGEST && !batches.has(committed);
}

export function missingBatches({ slots, lastExecuted, durable, catchUp, settings }: PbftState): [number, Slot][] {
  const first = Math.max(lastExecuted, durable.stable.sequence) + 1;
  // Large batches may still be in flight from the primary. Twice its pipeline is enough to gain on the group.
  const count =
    (catchUp.batchTicks ?? 0) > settings.retransmitTicks ? 2 * settings.pipelineMax : FETCHED_SLOTS_MAX.value;
  const missing: [number, Slot][] = [];
  for (let sequence = first; sequence < first + count; sequence++) {
    const slot = slots.get(sequence);
    if (slot !== undefined && lacksBatch(slot)) missing.push([sequence, slot]);
  }
  return missing;
}

/** Asks one peer for a committed batch. An urgent request goes to all peers, unless their answers could fill the link. */
export function fetchBatch(replica: Replica, sequence: number, slot: Slot, isUrgent: boolean): void {
  const { state, settings, now } = replica;
  slot.fetchRetry ??= startRetransmission(now, fetchTimeout(state));
  const message = { kind: 'fetch-batch', sequence, digest: slot.committed as string } as const;
  if (isUrgent && !state.catchUp.batchTicks) broadcast(replica, message);
  else send(replica, nextPeer(settings, state.catchUp.lastSource), message);
}

export function onFetchBatch(replica: Replica, peer: NodeId, { sequence, digest }: MessageOf<'fetch-batch'>): void {
  const { slots, retention } = replica.state;
  const retained = retention.batches.get(sequence);
  const batch = retained?.digest === digest ? retained.bytes : slots.get(sequence)?.batches.get(digest)?.bytes;
  if (batch === undefined || batch === null) return replica.ignore('fetch of a missing batch');
  send(replica, peer, { kind: 'batch', sequence, batch });
}

export function onBatch({ state, settings, cryptography, ignore }: Replica, message: MessageOf<'batch'>): void {
  const slot = state.slots.get(message.sequence);
  if (slot === undefined || !lacksBatch(slot)) return ignore('unrequested batch');
  const batch = parseBatch(message.batch, settings, cryptography, 'accepted');
  if (batch?.digest !== slot.committed) return ignore('invalid batch');
  addBatch(state, slot, batch);
}
