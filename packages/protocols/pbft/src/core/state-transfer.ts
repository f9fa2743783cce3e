/**
 * Fetches the state of a stable checkpoint that this replica lacks.
 *
 * The certificate proves the manifest, and the manifest proves each chunk. Any single replica can therefore serve as
 * the source. A source that sends a wrong chunk, or none in time, is replaced without losing earlier chunks. The transfer
 * continues when later checkpoints become stable, unless its source no longer has the snapshot.
 *
 * @paper Castro's thesis §5.3
 */
import type { NodeId } from '@troupe/protocol';
import {
  acceptChunk,
  assembledBytes,
  chunkAt,
  createAssembly,
  startRetransmission,
  takeRetransmission,
} from '@troupe/state-machine';
import { openCertificate } from './certificate.ts';
import { makeStable, manifestDigest, restore } from './checkpoints.ts';
import type { MessageOf } from './messages.ts';
import { sendingTicks } from './pacing.ts';
import { nextPeer, persist, type Replica, send } from './replica.ts';
import { keepSnapshot, offerCheckpoint } from './retention.ts';
import { isStalled, needsState, type Transfer } from './state.ts';

/** Handles a peer's certificate. If this replica has not reached the checkpoint, adopting it starts a transfer. */
export function onStable(replica: Replica, sender: NodeId, frames: readonly Uint8Array[]): void {
  const { state, settings, durable, rules, cryptography, ignore, now } = replica;
  const certificate = openCertificate(frames, settings, rules.quorum(settings), cryptography);
  if (certificate === undefined) return ignore('invalid certificate');
  if (certificate.sequence <= durable.stable.sequence) return;
  const { transfer } = state;
  if (durable.snapshots.has(certificate.sequence)) return makeStable(replica, certificate);
  if (transfer === null) {
    const { executedAt, graceTicks } = state.catchUp;
    if (rules.skipsToCheckpoint(isStalled(state) && now - executedAt >= graceTicks)) makeStable(replica, certificate);
  } else if (sender === transfer.source && !transfer.isRedirected) {
    // Each source may restart the transfer only once, so a faulty one cannot do it forever.
    transfer.isRedirected = true;
    makeStable(replica, certificate);
  }
}

/** Starts a transfer if one is needed, and installs it once it is complete and the machine is idle. */
export function advanceTransfer(replica: Replica): void {
  const { state, settings, durable, out, now } = replica;
  if (!needsState(state)) {
    state.transfer = null;
    return;
  }
  if (state.running !== null) return;
  const { sequence, digest } = durable.stable;
  const { transfer } = state;
  if (transfer?.sequence !== sequence) {
    if (durable.snapshots.has(sequence)) out.indicate({ kind: 'state-diverged', sequence });
    state.transfer = {
      sequence,
      manifest: [],
      assembly: null,
      chunks: 0,
      source: transfer?.source ?? nextPeer(settings, settings.self),
      isRedirected: transfer?.isRedirected ?? false,
      retry: startRetransmission(now, timeoutMin(replica), transfer?.retry),
    };
    return fetchChunk(replica, state.transfer);
  }
  const { manifest, assembly, chunks, retry } = transfer;
  if (assembly === null || chunks < manifest.length) return;
  const snapshot = { sequence, digest, manifest, data: assembledBytes(assembly) };
  state.transfer = null;
  state.catchUp.goal = sequence;
  state.catchUp.executedAt = now;
  state.catchUp.graceTicks = Math.max(settings.viewChangeTicks, 2 * retry.timeout);
  persist(replica, { kind: 'snapshot', snapshot });
  restore(replica, snapshot);
  out.indicate({ kind: 'state-transferred', sequence });
}

export function retryTransfer(replica: Replica): void {
  const { transfer } = replica.state;
  if (transfer !== null && takeRetransmission(transfer.retry, replica.now, timeoutMin(replica)))
    changeSource(replica, transfer);
}

export function onFetchState(replica: Replica, sender: NodeId, { sequence, chunk }: MessageOf<'fetch-state'>): void {
  const { state, settings, durable } = replica;
  const kept = state.retention.receivers.get(sender)?.snapshot;
  const snapshot = durable.snapshots.get(sequence) ?? (kept?.sequence === sequence ? kept : undefined);
  if (snapshot === undefined || chunk >= snapshot.manifest.length) {
    offerCheckpoint(replica, sender, sequence);
    return replica.ignore('fetch of a missing checkpoint');
  }
  keepSnapshot(replica, sender, snapshot);
  const data = chunkAt(snapshot.data, chunk * settings.chunkBytes, settings.chunkBytes);
  send(replica, sender, { kind: 'state', sequence, chunk, manifest: chunk === 0 ? snapshot.manifest : [], data });
}

export function onState(replica: Replica, sender: NodeId, message: MessageOf<'state'>): void {
  const { state, settings, durable, cryptography, rules, ignore, now } = replica;
  const { transfer } = state;
  const { sequence, chunk, data } = message;
  if (transfer?.sequence !== sequence || sequence !== durable.stable.sequence || chunk !== transfer.chunks)
    return ignore('unrequested chunk');
  const manifest = chunk === 0 ? message.manifest : transfer.manifest;
  const assembly = transfer.assembly ?? createAssembly(manifest.length * settings.chunkBytes);
  const isValid =
    (chunk > 0 || rules.acceptsTransferred(manifestDigest(manifest, cryptography), durable.stable.digest)) &&
    rules.acceptsTransferred(cryptography.digest(data), manifest[chunk]) &&
    acceptChunk(assembly, assembly.received, data);
  if (!isValid) {
    if (sender === transfer.source) changeSource(replica, transfer);
    return ignore('corrupt chunk');
  }
  transfer.manifest = manifest;
  transfer.assembly = assembly;
  // A late chunk shows that the earlier source still works.
  if (sender !== transfer.source) transfer.isRedirected = true;
  transfer.source = sender;
  transfer.retry = startRetransmission(now, timeoutMin(replica), transfer.retry);
  state.idlePeriods = 0;
  if (++transfer.chunks < manifest.length) fetchChunk(replica, transfer);
}

function timeoutMin({ settings }: Replica): number {
  return settings.retransmitTicks + sendingTicks(settings.chunkBytes, 1);
}

function changeSource(replica: Replica, transfer: Transfer): void {
  transfer.source = nextPeer(replica.settings, transfer.source);
  transfer.isRedirected = false;
  fetchChunk(replica, transfer);
}

function fetchChunk(replica: Replica, { source, sequence, chunks }: Transfer): void {
  send(replica, source, { kind: 'fetch-state', sequence, chunk: chunks });
}
