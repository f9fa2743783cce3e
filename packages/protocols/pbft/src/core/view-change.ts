/**
 * Replaces the primary.
 *
 * A replica whose timer expires first only asks for the next view, and keeps working in the current one. It joins when
 * f+1 others ask, and sends its VIEW-CHANGE when a quorum asks. A replica that times out alone is therefore never
 * stranded in a view change, which it could not safely take back.
 *
 * @paper Castro & Liskov §4.4, §4.5.2; Bravo, Chockler & Gotsman: Making Byzantine consensus live (DISC 2020)
 */
import { assert, type NodeId } from '@troupe/protocol';
import { openCertificate } from './certificate.ts';
import { makeStable } from './checkpoints.ts';
import { GENESIS } from './durable.ts';
import { openSigned } from './frames.ts';
import type { MessageOf, SetEntry } from './messages.ts';
import { computeOSet, hasValidSets, highestStable, type ViewChange, viewChangeBytesMax } from './new-view.ts';
import { primaryOf } from './options.ts';
import { prePrepare } from './ordering.ts';
import { sendingTicks } from './pacing.ts';
import { broadcastFrame, isPrimary, persist, type Replica, sendFrame, sign } from './replica.ts';
import { isStalled, needsState, type PbftState, windowMax } from './state.ts';
import { askForView, IDLE_STATUS_PERIODS } from './status.ts';

/** The value of `watched` while a backup waits for the empty batches that lead to a checkpoint. */
const FILL = '#fill';

/**
 * Advances the view-change timer by one period.
 *
 * @param overdue the oldest request that the primary should have ordered, if there is one
 */
export function runViewTimer(replica: Replica, overdue: string | null): void {
  const { state, settings, durable, rules } = replica;
  // A replica that is fetching state cannot tell whether the primary makes progress.
  if (durable.isActive && needsState(state)) return;
  const blocked = blockedSequence(state) ?? (overdue === null && awaitsFill(replica) ? FILL : null);
  if (
    durable.isActive &&
    (state.watched === null || !(state.pending.has(state.watched) || state.watched === blocked))
  ) {
    state.watched = overdue ?? blocked;
    state.waited = 0;
  } else if (++state.waited * settings.retransmitTicks >= timeoutOf(replica) * rules.backoff(state.failedViews)) {
    askForView(replica, durable.view + 1);
  }
}

/**
 * Names a prepared sequence number that holds up requests. A restarted replica has forgotten which batches committed.
 * Until they commit again, the next requests of their sessions seem early, so none of those becomes overdue.
 */
function blockedSequence(state: PbftState): string | null {
  const { pending, lastPrepared, lastExecuted } = state;
  return pending.size > 0 && lastPrepared > lastExecuted && isStalled(state) ? `#${lastExecuted + 1}` : null;
}

function awaitsFill(replica: Replica): boolean {
  const { state } = replica;
  return (state.fillsTo ?? 0) > state.lastExecuted && isStalled(state) && !isPrimary(replica);
}

/**
 * Only an unresponsive primary is replaced for the sake of empty batches. A faulty party could otherwise replace a correct
 * one, by asking only the backups for a checkpoint.
 */
export function onPeerAlive({ state, settings, durable }: Replica, peer: NodeId): void {
  if (durable.isActive && state.watched === FILL && peer === primaryOf(settings, durable.view)) state.waited = 0;
}

/** The primary gets extra time to send the pending requests, up to the size of one batch, or to send its NEW-VIEW. */
function timeoutOf({ state, settings, durable }: Replica): number {
  if (!durable.isActive)
    return settings.viewChangeTicks + sendingTicks(durable.announcement?.length ?? 0, settings.nodes.length ** 2);
  // An idle primary shows that it is alive only with its next status.
  if (state.watched === FILL)
    return Math.max(settings.viewChangeTicks, (IDLE_STATUS_PERIODS + 2) * settings.retransmitTicks);
  let bytes = 0;
  for (const usage of state.usage.values()) bytes += usage.bytes;
  return settings.viewChangeTicks + sendingTicks(Math.min(bytes, settings.requestBytesMax), settings.nodes.length);
}

export function onWantedView({ state }: Replica, sender: NodeId, view: number): void {
  if (view > (state.wantedViews.get(sender) ?? 0)) state.wantedViews.set(sender, view);
}

/** Joins the replicas that ask for a later view, and starts the view change once a quorum asks. */
export function followWantedViews(replica: Replica): void {
  const { state, settings, durable, rules } = replica;
  let isAnyAhead = false;
  for (const view of state.wantedViews.values()) isAnyAhead ||= view > durable.view;
  if (!isAnyAhead) return;
  const others = [...state.wantedViews.values()].sort((a, b) => b - a);
  askForView(replica, others[rules.joinThreshold(settings) - 1] ?? 0);
  const agreed = [durable.wantedView, ...others].sort((a, b) => b - a)[rules.quorum(settings) - 1] ?? 0;
  if (agreed > durable.view) startViewChange(replica, agreed);
}

function startViewChange(replica: Replica, view: number): void {
  const { durable, rules, out } = replica;
  const prepared: SetEntry[] = [];
  const prePrepared: SetEntry[] = [];
  for (const [sequence, entry] of [...durable.log].sort(([a], [b]) => a - b)) {
    assert(sequence > durable.stable.sequence, 'the log to begin after the stable checkpoint', { sequence });
    const vote = rules.reportedPrepared(entry);
    if (vote !== null) prepared.push([sequence, vote.digest, vote.view]);
    for (const [digest, accepted] of entry.accepted) prePrepared.push([sequence, digest, accepted.view]);
  }
  const announcement = sign(replica, {
    kind: 'view-change',
    view,
    certificate: durable.stable.frames,
    prepared,
    prePrepared,
  });
  leaveView(replica);
  storeView(replica, view, false, announcement);
  out.indicate({ kind: 'view-change-started', view });
  announceViewChange(replica);
}

/** Gives the replica's stored VIEW-CHANGE to the new primary, which may be the replica itself. */
export function announceViewChange(replica: Replica): void {
  const { settings, durable, cryptography } = replica;
  const frame = durable.announcement;
  if (durable.isActive || frame === null) return;
  if (!isPrimary(replica)) return sendFrame(replica, primaryOf(settings, durable.view), frame);
  const own = openSigned('view-change', frame, settings, cryptography);
  if (own !== undefined) onViewChange(replica, settings.self, own.message, frame);
}

function leaveView({ state, durable }: Replica): void {
  state.failedViews++;
  state.lastProposed = 0;
  for (const pending of state.pending.values()) pending.isProposed = false;
  for (const [sequence, slot] of state.slots) {
    slot.proposal = null;
    for (const digest of slot.batches.keys()) {
      if (digest !== slot.committed && durable.log.get(sequence)?.accepted.has(digest) !== true)
        slot.batches.delete(digest);
    }
  }
  state.waited = 0;
}

function validate(replica: Replica, message: MessageOf<'view-change'>, frame: Uint8Array): ViewChange | undefined {
  const { settings, rules, cryptography } = replica;
  if (frame.length > viewChangeBytesMax(settings)) return undefined;
  const stable = openCertificate(message.certificate, settings, rules.quorum(settings), cryptography);
  const viewChange = stable && { message, stable, frame };
  return viewChange !== undefined && hasValidSets(viewChange, windowMax(settings)) ? viewChange : undefined;
}

export function onViewChange(
  replica: Replica,
  sender: NodeId,
  message: MessageOf<'view-change'>,
  frame: Uint8Array,
): void {
  const { state, settings, durable, rules, ignore } = replica;
  const { view } = message;
  if (primaryOf(settings, view) !== settings.self || hasEntered(replica, view))
    return ignore('view-change for another view');
  if (view <= (state.viewChanges.get(sender)?.message.view ?? 0)) return ignore('duplicate view-change');
  const viewChange = validate(replica, message, frame);
  if (!rules.collectsViewChange(viewChange !== undefined)) return ignore('invalid view-change');
  state.viewChanges.set(sender, viewChange ?? { message, stable: GENESIS, frame });
  if (sender !== settings.self) onWantedView(replica, sender, view);
  if (view !== durable.view) return;
  const viewChanges = settings.nodes
    .flatMap((node) => state.viewChanges.get(node) ?? [])
    .filter((other) => other.message.view === view);
  const digests = computeOSet(viewChanges, settings.faults, rules.quorum(settings));
  if (digests === undefined) return;
  const announcement = sign(replica, {
    kind: 'new-view',
    view,
    viewChanges: viewChanges.map((other) => other.frame),
    digests,
  });
  storeView(replica, view, true, announcement);
  broadcastFrame(replica, announcement);
  enterView(replica, viewChanges, digests);
}

export function onNewView(
  replica: Replica,
  sender: NodeId,
  message: MessageOf<'new-view'>,
  announcement: Uint8Array,
): void {
  const { settings, durable, rules, cryptography, ignore } = replica;
  const { view, digests } = message;
  if (hasEntered(replica, view)) return ignore('new-view for an earlier view');
  if (sender !== primaryOf(settings, view)) return ignore('invalid new-view');
  const bySender = new Map<NodeId, ViewChange>();
  for (const frame of message.viewChanges) {
    const opened = openSigned('view-change', frame, settings, cryptography);
    const isNew = opened?.message.view === view && !bySender.has(opened.sender);
    const viewChange = isNew ? validate(replica, opened.message, frame) : undefined;
    if (opened === undefined || viewChange === undefined) return ignore('invalid new-view');
    bySender.set(opened.sender, viewChange);
  }
  const viewChanges = [...bySender.values()];
  if (!rules.acceptsOSet(digests, computeOSet(viewChanges, settings.faults, rules.quorum(settings))))
    return ignore('invalid new-view');
  if (view > durable.view) leaveView(replica);
  storeView(replica, view, true, announcement);
  enterView(replica, viewChanges, digests);
}

/** A replica leaves a view once and enters it once, so it never votes in a view again after reporting on it. */
function storeView(replica: Replica, view: number, isActive: boolean, announcement: Uint8Array): void {
  const current = replica.durable.view;
  assert(isActive ? !hasEntered(replica, view) : view > current, 'the view to advance', { view, current, isActive });
  persist(replica, { kind: 'view', view, isActive, announcement });
  replica.state.resends?.clear();
}

function hasEntered({ durable }: Replica, view: number): boolean {
  return view < durable.view || (view === durable.view && durable.isActive);
}

function enterView(replica: Replica, viewChanges: readonly ViewChange[], digests: readonly string[]): void {
  const { state, settings, durable, rules, out } = replica;
  const stable = highestStable(viewChanges);
  makeStable(replica, stable);
  for (const [sender, { message }] of state.viewChanges)
    if (message.view <= durable.view) state.viewChanges.delete(sender);
  state.watched = null;
  state.lastProposed = stable.sequence + digests.length;
  // Nothing beyond the O set committed in an earlier view, so reads need not wait for it.
  state.lastPrepared = Math.min(state.lastPrepared, state.lastProposed);
  for (const [i, digest] of digests.entries()) {
    const sequence = stable.sequence + 1 + i;
    if (sequence > durable.stable.sequence && rules.prePreparesEntry(digest))
      prePrepare(replica, sequence, digest, null);
  }
  out.indicate({ kind: 'view-changed', view: durable.view, primary: primaryOf(settings, durable.view) });
}
