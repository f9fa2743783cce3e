/**
 * Decides which multiples of `checkpointInterval` get a checkpoint. A group with a large state skips them until the log
 * since the last checkpoint is as large as that checkpoint's state. The work per request then does not grow with the state.
 *
 * A checkpoint is skipped only if the batch at its sequence number carries a permit: the signed consent of every replica.
 * A replica with an explicit interval never consents, and a faulty primary cannot forge that.
 * Everything else in the decision comes from the last checkpoint and the batches since, so correct replicas agree on it.
 *
 * A replica that has failed to take a checkpoint, for example for lack of memory, no longer knows which ones the others skip.
 * It skips every one that has a permit, so that its next checkpoint is at a position where all replicas take one.
 *
 * The thresholds are part of the protocol. A release that changes them needs another text in `consentDigest`.
 */
import type { NodeId } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import { type Batch, consentDigest } from './batch.ts';
import { isDigest, type MessageOf } from './messages.ts';
import type { Replica } from './replica.ts';
import { INTERVAL_MAX, type PbftState } from './state.ts';

/** What a request, or an empty batch, adds to the size of the log apart from its operation. */
const ENTRY_BYTES = threshold('pbft.checkpoint-interval.entryBytes', 512, [16, 60]);
/** Precedes the consent in the `suspects` of a status. It cannot be the name of a client. */
const CONSENT = '\nconsent';

/** Whether `lastExecuted` is the sequence number of a checkpoint. The end of an epoch is one, wherever it falls. */
export function isAtCheckpoint({ lastExecuted, settings, interval, stop, failedAt, retry }: PbftState): boolean {
  if (retry?.sequence === lastExecuted) return retry.isDue;
  if (stop !== undefined || lastExecuted === settings.start?.sequence) return lastExecuted !== failedAt;
  return lastExecuted % settings.checkpointInterval === 0 && lastExecuted !== interval?.skipped;
}

/** Starts the interval after the checkpoint at `lastExecuted`, which holds a machine's snapshot of this size. */
export function startInterval(state: PbftState, stateBytes: number): void {
  state.interval = { start: state.lastExecuted, stateBytes, logBytes: 0 };
}

/** Counts the batch at `lastExecuted`, and skips the checkpoint there if the rule allows it. */
export function countBatch(state: PbftState, { requests, permit }: Pick<Batch, 'requests' | 'permit'>): void {
  const { interval, lastExecuted, settings } = state;
  if (interval === undefined) return;
  // The sizes of frames are not agreed data, because a batch has several encodings with one digest.
  interval.logBytes += ENTRY_BYTES.value * Math.max(1, requests.length);
  for (const { message } of requests) interval.logBytes += message.operation.length;
  if (permit === undefined || lastExecuted % settings.checkpointInterval !== 0) return;
  const isDue = interval.logBytes >= interval.stateBytes || lastExecuted - interval.start >= INTERVAL_MAX.value;
  if (isDue && state.failedAt === undefined) return;
  interval.skipped = lastExecuted;
  // The batch was already in flight when the host asked for a checkpoint.
  if (interval.isEnding) state.fillsTo = lastExecuted + settings.checkpointInterval;
}

/** Returns the permit for a batch that the primary proposes, if the state is large and every replica consents. */
export function permitFor(state: PbftState, sequence: number): string[] | undefined {
  const { settings, consents, interval } = state;
  if (sequence % settings.checkpointInterval !== 0 || interval === undefined || interval.isEnding) return undefined;
  if (interval.stateBytes <= settings.logWindow * ENTRY_BYTES.value) return undefined;
  // A checkpoint that is not stable ends its replica's window. The replicas that failed to take it need another chance by then.
  const endsWindow = (voted: number): boolean => sequence >= voted - settings.checkpointInterval + settings.logWindow;
  if (state.failedAt !== undefined || state.checkpoints.keys().some(endsWindow)) return undefined;
  const permit = settings.nodes.flatMap((node) => consents?.get(node) ?? []);
  return permit.length === settings.nodes.length ? permit : undefined;
}

/** Returns what the replica appends to the `suspects` of its status. */
export function ownConsent({ state: { consents }, settings, cryptography }: Replica): string[] {
  if (consents === undefined) return [];
  const signature = consents.get(settings.self) ?? cryptography.sign(consentDigest(settings, cryptography));
  consents.set(settings.self, signature);
  return [CONSENT, signature];
}

/** A peer's latest status counts, also while the peer is down. It may return with other settings or another release. */
export function noteConsent(replica: Replica, peer: NodeId, { suspects }: MessageOf<'status'>): void {
  const { state, settings, cryptography } = replica;
  const signature = suspects.at(-2) === CONSENT ? suspects.at(-1) : undefined;
  if (state.consents === undefined || signature === state.consents.get(peer)) return;
  const isValid = isDigest(signature) && cryptography.verify(peer, consentDigest(settings, cryptography), signature);
  if (isValid) state.consents.set(peer, signature);
  else state.consents.delete(peer);
}
