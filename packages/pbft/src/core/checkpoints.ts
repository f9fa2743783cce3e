/**
 * Checkpoints and garbage collection.
 *
 * A snapshot is the MessagePack array `[version, index, time, sessions, machine]`. A replica writes it to disk before it
 * votes for it, so the state of a stable checkpoint survives a restart of the whole group.
 *
 * @paper Castro & Liskov §4.3
 */
import { assert, type NodeId } from '@troupe/protocol';
import { openCertificate } from './certificate.ts';
import type { Verifier } from './cryptography.ts';
import { type Certificate, deleteWhere, type Snapshot } from './durable.ts';
import { pack, unpackArray } from './message-pack.ts';
import type { MessageOf } from './messages.ts';
import { broadcastFrame, persist, type Replica, sign } from './replica.ts';
import { answerPending } from './requests.ts';
import { rowsOf, type SessionRows, tableOf } from './sessions.ts';
import type { PbftResult } from './shape.ts';
import { isStalled } from './state.ts';

const SNAPSHOT_VERSION = 1;

export function onSnapshot(replica: Replica, result: PbftResult): void {
  assert(result.kind === 'snapshot' && result.data instanceof Uint8Array, "the machine's snapshot to be a Uint8Array");
  const { state, settings, cryptography } = replica;
  const data = pack([SNAPSHOT_VERSION, state.index, state.time, rowsOf(state.sessions), result.data]);
  const manifest: string[] = [];
  for (let at = 0; at < data.length; at += settings.chunkBytes)
    manifest.push(cryptography.digest(data.subarray(at, at + settings.chunkBytes)));
  const snapshot = { sequence: state.lastExecuted, digest: manifestDigest(manifest, cryptography), manifest, data };
  if (snapshot.sequence < replica.durable.stable.sequence) return;
  persist(replica, { kind: 'snapshot', snapshot });
  voteFor(replica, snapshot);
}

export function manifestDigest(manifest: readonly string[], verifier: Verifier): string {
  return verifier.digest(pack(manifest));
}

export function voteFor(replica: Replica, { sequence, digest }: Snapshot): void {
  if (sequence <= replica.durable.stable.sequence) return;
  const message = { kind: 'checkpoint', sequence, digest } as const;
  const frame = sign(replica, message);
  broadcastFrame(replica, frame);
  onCheckpoint(replica, replica.settings.self, message, frame);
}

export function onCheckpoint(
  replica: Replica,
  sender: NodeId,
  { sequence, digest }: MessageOf<'checkpoint'>,
  frame: Uint8Array,
): void {
  const { state, settings, durable, rules, ignore } = replica;
  if (!rules.isInWindow(state, sequence, 'checkpoint')) return ignore('outside the watermarks');
  if (sequence % settings.checkpointInterval !== 0) return ignore('invalid checkpoint');
  const votes = state.checkpoints.get(sequence) ?? new Map<NodeId, { digest: string; frame: Uint8Array }>();
  if (votes.has(sender)) return ignore('duplicate vote');
  state.checkpoints.set(sequence, votes.set(sender, { digest, frame }));
  // A replica that is only slightly behind reaches the checkpoint from its log, so it must not discard the log yet.
  if (!durable.snapshots.has(sequence)) return;
  const all = [...votes.values()];
  for (const candidate of new Set(all.map((vote) => vote.digest))) {
    const frames = all.filter((vote) => vote.digest === candidate).map((vote) => vote.frame);
    if (frames.length >= rules.quorum(settings)) return makeStable(replica, { sequence, digest: candidate, frames });
  }
}

export function onStable(replica: Replica, frames: readonly Uint8Array[]): void {
  const { state, settings, durable, rules, cryptography, ignore } = replica;
  const certificate = openCertificate(frames, settings, rules.quorum(settings), cryptography);
  if (certificate === undefined) return ignore('invalid certificate');
  if (durable.snapshots.has(certificate.sequence) || rules.skipsToCheckpoint(isStalled(state)))
    makeStable(replica, certificate);
}

/** Moves the watermarks and discards everything below them. */
export function makeStable(replica: Replica, certificate: Certificate): void {
  const { state, durable, out } = replica;
  const { sequence } = certificate;
  if (sequence <= durable.stable.sequence) return;
  persist(replica, { kind: 'stable', certificate });
  deleteWhere(state.slots, (other) => other <= sequence);
  deleteWhere(state.checkpoints, (other) => other <= sequence);
  out.indicate({ kind: 'checkpoint-stable', sequence });
}

/** Replaces the replicated state with a snapshot that this replica took, or that a certificate proves. */
export function restore(replica: Replica, { sequence, data }: Snapshot): void {
  const { state, rules, out } = replica;
  const values = unpackArray(data);
  assert(values?.[0] === SNAPSHOT_VERSION, `a snapshot of version ${SNAPSHOT_VERSION}`, { sequence });
  const [, index, time, rows, machine] = values as [number, number, number, SessionRows, Uint8Array];
  state.lastExecuted = sequence;
  state.index = index;
  state.time = time;
  state.sessions = rules.restoredSessions(tableOf(rows), state.sessions);
  state.running = { kind: 'restore' };
  out.apply({ kind: 'restore', data: machine }, 'execute');
  answerPending(replica, state.pending.keys());
}
