/**
 * Fetches the state of a stable checkpoint that this replica lacks.
 *
 * The certificate proves the manifest, and the manifest proves each chunk. Any single replica can therefore serve as
 * the source. A source that sends a wrong chunk, or none for a period, is replaced without losing earlier chunks.
 *
 * @paper Castro's thesis §5.3
 */
import type { NodeId } from '@troupe/protocol';
import { manifestDigest, restore } from './checkpoints.ts';
import type { MessageOf } from './messages.ts';
import { persist, type Replica, send } from './replica.ts';
import { isStalled, needsState, type Transfer } from './state.ts';

/** Starts a transfer if one is needed, and installs it once it is complete and the machine is idle. */
export function advanceTransfer(replica: Replica): void {
  const { state, settings, durable, out } = replica;
  if (!needsState(state)) state.transfer = null;
  if (state.running !== null || !needsState(state)) return;
  const { sequence, digest } = durable.stable;
  if (state.transfer?.sequence !== sequence) {
    if (durable.snapshots.has(sequence)) out.indicate({ kind: 'state-diverged', sequence });
    state.transfer = {
      sequence,
      manifest: [],
      chunks: [],
      source: state.transfer?.source ?? nextPeer(replica, settings.self),
    };
    return fetchChunk(replica, state.transfer);
  }
  const { manifest, chunks } = state.transfer;
  if (chunks.length === 0 || chunks.length < manifest.length) return;
  const data = new Uint8Array(chunks.reduce((sum, chunk) => sum + chunk.length, 0));
  let at = 0;
  for (const chunk of chunks) {
    data.set(chunk, at);
    at += chunk.length;
  }
  const snapshot = { sequence, digest, manifest, data };
  state.transfer = null;
  persist(replica, { kind: 'snapshot', snapshot });
  restore(replica, snapshot);
  out.indicate({ kind: 'state-transferred', sequence });
}

export function retryTransfer(replica: Replica): void {
  const { transfer } = replica.state;
  if (transfer !== null && isStalled(replica.state)) changeSource(replica, transfer);
}

export function onFetchState(replica: Replica, sender: NodeId, { sequence, chunk }: MessageOf<'fetch-state'>): void {
  const { chunkBytes } = replica.settings;
  const snapshot = replica.durable.snapshots.get(sequence);
  if (snapshot === undefined || chunk >= snapshot.manifest.length)
    return replica.ignore('fetch of a missing checkpoint');
  const data = snapshot.data.subarray(chunk * chunkBytes, (chunk + 1) * chunkBytes);
  send(replica, sender, { kind: 'state', sequence, chunk, manifest: chunk === 0 ? snapshot.manifest : [], data });
}

export function onState(replica: Replica, sender: NodeId, message: MessageOf<'state'>): void {
  const { state, durable, cryptography, rules, ignore } = replica;
  const { transfer } = state;
  const { sequence, chunk, data } = message;
  if (transfer?.sequence !== sequence || sequence !== durable.stable.sequence || chunk !== transfer.chunks.length) {
    return ignore('unrequested chunk');
  }
  const manifest = chunk === 0 ? message.manifest : transfer.manifest;
  const isValid =
    (chunk > 0 || rules.acceptsTransferred(manifestDigest(manifest, cryptography), durable.stable.digest)) &&
    rules.acceptsTransferred(cryptography.digest(data), manifest[chunk]);
  if (!isValid) {
    if (sender === transfer.source) changeSource(replica, transfer);
    return ignore('corrupt chunk');
  }
  transfer.manifest = manifest;
  transfer.chunks.push(data);
  transfer.source = sender;
  state.idlePeriods = 0;
  if (transfer.chunks.length < manifest.length) fetchChunk(replica, transfer);
}

function changeSource(replica: Replica, transfer: Transfer): void {
  transfer.source = nextPeer(replica, transfer.source);
  fetchChunk(replica, transfer);
}

function fetchChunk(replica: Replica, { source, sequence, chunks }: Transfer): void {
  send(replica, source, { kind: 'fetch-state', sequence, chunk: chunks.length });
}

function nextPeer(replica: Replica, after: NodeId): NodeId {
  const { nodes, self } = replica.settings;
  const next = nodes[(nodes.indexOf(after) + 1) % nodes.length] as NodeId;
  return next === self ? nextPeer(replica, next) : next;
}
