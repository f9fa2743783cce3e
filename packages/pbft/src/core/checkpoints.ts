/**
 * Checkpoints and garbage collection.
 *
 * A snapshot is the MessagePack array `[version, index, time, sessions, machine]`. A replica writes it to disk before it
 * votes for it, so the state of a stable checkpoint survives a restart of the whole group.
 *
 * @paper Castro & Liskov §4.3
 */
import { assert, type NodeId } from '@troupe/protocol';
import { manifestOf } from '@troupe/state-machine';
import type { Verifier } from './cryptography.ts';
import { type Certificate, deleteWhere, type Snapshot } from './durable.ts';
import { pack, unpackArray } from './message-pack.ts';
import type { MessageOf } from './messages.ts';
import { broadcastFrame, persist, type Replica, sign } from './replica.ts';
import { answerPending } from './requests.ts';
import { retainLog, trimRetained } from './retention.ts';
import { rowsOf, type SessionRows, tableOf } from './sessions.ts';
import type { PbftResult } from './shape.ts';

const SNAPSHOT_VERSION = 2;

type Contents = [version: number, index: number, time: number, rows: SessionRows, machine: Uint8Array];

export function onSnapshot(replica: Replica, result: PbftResult): void {
  assert(result.kind === 'snapshot' && result.data instanceof Uint8Array, "the machine's snapshot to be a Uint8Array");
  const { lastExecuted, index, time, sessions } = replica.state;
  if (lastExecuted < replica.durable.stable.sequence) return;
  const snapshot = snapshotOf(replica, lastExecuted, [SNAPSHOT_VERSION, index, time, rowsOf(sessions), result.data]);
  persist(replica, { kind: 'snapshot', snapshot });
  voteFor(replica, snapshot);
}

/** Returns the first checkpoint of a group that is restored from a backup. Replicas vote for it when they start. */
export function firstSnapshot(hasher: Hasher, index: number, time: number, machine: Uint8Array): Snapshot {
  return snapshotOf(hasher, hasher.settings.checkpointInterval, [SNAPSHOT_VERSION, index, time, [], machine]);
}

type Hasher = Pick<Replica, 'settings'> & { readonly cryptography: Verifier };

function snapshotOf({ settings, cryptography }: Hasher, sequence: number, contents: Contents): Snapshot {
  const data = pack(contents);
  const manifest = manifestOf(data, settings.chunkBytes, (chunk) => cryptography.digest(chunk));
  return { sequence, digest: manifestDigest(manifest, cryptography), manifest, data };
}

function contentsOf({ sequence, data }: Snapshot): Contents {
  const values = unpackArray(data);
  assert(values?.[0] === SNAPSHOT_VERSION || values?.[0] === 1, 'a snapshot of a known version', { sequence });
  return values as Contents;
}

/**
 * Converts a snapshot of version 1, which may contain answers that differ between replicas. The original stays on disk
 * until a certificate shows which of the two the group has agreed on.
 */
function upgraded(replica: Replica, snapshot: Snapshot): Snapshot {
  const [version, index, time, rows, machine] = contentsOf(snapshot);
  if (version === SNAPSHOT_VERSION) return snapshot;
  return snapshotOf(replica, snapshot.sequence, [SNAPSHOT_VERSION, index, time, rowsOf(tableOf(rows)), machine]);
}

function adoptUpgraded(replica: Replica, { sequence, digest }: Certificate): void {
  const { snapshots } = replica.durable;
  const own = snapshots.get(sequence);
  if (own === undefined || own.digest === digest) return;
  const converted = upgraded(replica, own);
  if (converted.digest !== digest) return;
  // Writing a snapshot discards the later ones.
  const later = [...snapshots.values()].filter((other) => other.sequence > sequence);
  for (const snapshot of [converted, ...later]) persist(replica, { kind: 'snapshot', snapshot });
}

export function manifestDigest(manifest: readonly string[], verifier: Verifier): string {
  return verifier.digest(pack(manifest));
}

export function voteFor(replica: Replica, snapshot: Snapshot): void {
  const { sequence } = snapshot;
  if (sequence <= replica.durable.stable.sequence || sequence % replica.settings.checkpointInterval !== 0) return;
  const message = { kind: 'checkpoint', sequence, digest: upgraded(replica, snapshot).digest } as const;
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

/** Moves the watermarks and discards everything below them. */
export function makeStable(replica: Replica, certificate: Certificate): void {
  const { state, durable, out } = replica;
  const { sequence } = certificate;
  if (sequence <= durable.stable.sequence) return;
  retainLog(replica, sequence);
  persist(replica, { kind: 'stable', certificate });
  adoptUpgraded(replica, certificate);
  trimRetained(replica);
  deleteWhere(state.slots, (other) => other <= sequence);
  deleteWhere(state.checkpoints, (other) => other <= sequence);
  out.indicate({ kind: 'checkpoint-stable', sequence });
}

/** Replaces the replicated state with a snapshot that this replica took, or that a certificate proves. */
export function restore(replica: Replica, snapshot: Snapshot): void {
  const { state, rules, out } = replica;
  const [, index, time, rows, machine] = contentsOf(snapshot);
  state.lastExecuted = snapshot.sequence;
  state.index = index;
  state.time = time;
  state.sessions = rules.restoredSessions(tableOf(rows), state.sessions);
  state.running = { kind: 'restore' };
  out.apply({ kind: 'restore', data: machine }, 'execute');
  answerPending(replica, state.pending.keys());
}
