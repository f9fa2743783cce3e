/**
 * What a replica keeps for peers that are behind its stable checkpoint: the snapshot that each one fetches, and the
 * batches and certificates after it. All replicas keep them, because the peer needs f+1 reports of each batch.
 * Nothing here is durable.
 */
import type { NodeId } from '@troupe/protocol';
import { activePositions } from '@troupe/state-machine';
import { type Certificate, deleteWhere, type Snapshot } from './durable.ts';
import { type MessageOf, NULL_DIGEST } from './messages.ts';
import { type Replica, send } from './replica.ts';
import { needsState, type PbftState } from './state.ts';

/** The retained batches may take this much memory, or twice the size of the state if that is more. */
const RETAINED_BYTES_MIN = 64 << 20;
/** An estimate of the memory per retained batch, apart from its bytes. */
const ENTRY_BYTES = 1_024;
/** Nothing is kept for a peer that has not asked for this many periods. */
const IDLE_PERIODS = 50;

/** Notes the position of a peer that is behind, or that is fetching the state of a checkpoint. */
export function trackPeer(replica: Replica, peer: NodeId, { lastExecuted, stable }: MessageOf<'status'>): void {
  const { state, durable, now } = replica;
  const position = Math.max(lastExecuted, stable);
  const isFetching = lastExecuted < stable;
  if (position >= durable.stable.sequence && !isFetching) return;
  const kept = state.retention.receivers.get(peer)?.snapshot ?? null;
  const snapshot = kept !== null && kept.sequence >= stable ? kept : isFetching ? durable.snapshots.get(stable) : null;
  state.retention.receivers.set(peer, { snapshot: snapshot ?? null, position, requestedAt: now });
}

/** Keeps a snapshot for a peer. The log stays from the position that the peer last reported. */
export function keepSnapshot({ state, now }: Replica, peer: NodeId, snapshot: Snapshot): void {
  const { receivers } = state.retention;
  receivers.set(peer, { snapshot, position: receivers.get(peer)?.position ?? snapshot.sequence, requestedAt: now });
}

/** Sends the certificate of a checkpoint after `sequence`, and keeps its snapshot until the peer has fetched it. */
export function offerCheckpoint(replica: Replica, peer: NodeId, sequence: number): void {
  const { state, durable } = replica;
  if (durable.stable.sequence <= sequence) return;
  // The peer may already have accepted an earlier offer.
  const kept = state.retention.receivers.get(peer)?.snapshot?.sequence ?? 0;
  const certificate = (kept > sequence && state.retention.certificates.get(kept)) || durable.stable;
  if (certificate === durable.stable && !needsState(state))
    keepSnapshot(replica, peer, durable.snapshots.get(certificate.sequence) as Snapshot);
  send(replica, peer, { kind: 'stable', certificate: certificate.frames });
}

/** Returns the latest certificate that this replica has for a sequence number up to `sequence`. */
export function certificateUpTo({ durable, retention }: PbftState, sequence: number): Certificate | undefined {
  if (durable.stable.sequence <= sequence) return durable.stable;
  return [...retention.certificates.values()].findLast((certificate) => certificate.sequence <= sequence);
}

/** Keeps the log up to `sequence` before a new stable checkpoint discards it, if any peer is catching up. */
export function retainLog({ state: { retention, slots }, durable, rules }: Replica, sequence: number): void {
  if (!rules.keepsForLaggingPeers()) retention.receivers.clear();
  if (retention.receivers.size === 0) return;
  retention.certificates.set(durable.stable.sequence, durable.stable);
  for (const [at, { committed: digest, batches }] of [...slots].sort(([a], [b]) => a - b)) {
    const bytes = digest === NULL_DIGEST ? null : batches.get(digest as string)?.bytes;
    if (at > sequence || digest === null || bytes === undefined) continue;
    retention.batches.set(at, { digest, bytes });
    retention.bytes += ENTRY_BYTES + (bytes?.length ?? 0);
  }
}

/** Drops what no peer needs, and the oldest batches beyond the memory limit. */
export function trimRetained({ state: { retention }, settings, durable, now }: Replica): void {
  const needed = Math.min(...activePositions(retention.receivers, now - IDLE_PERIODS * settings.retransmitTicks));
  const stateBytes = durable.snapshots.get(durable.stable.sequence)?.data.length ?? 0;
  for (const [sequence, { bytes }] of retention.batches) {
    if (sequence > needed && retention.bytes <= Math.max(RETAINED_BYTES_MIN, 2 * stateBytes)) break;
    retention.batches.delete(sequence);
    retention.bytes -= ENTRY_BYTES + (bytes?.length ?? 0);
  }
  // A peer's stable checkpoint may be a whole window behind its position.
  const first = retention.batches.keys().next().value ?? Math.max(needed, durable.stable.sequence);
  deleteWhere(retention.certificates, (sequence) => sequence < first - settings.logWindow);
}
