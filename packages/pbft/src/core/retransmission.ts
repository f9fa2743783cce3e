/**
 * Recovers from lost messages. Each replica periodically reports its progress, and its peers resend what it lacks.
 *
 * @paper Castro's thesis §5.2
 */
import type { NodeId } from '@troupe/protocol';
import { parseBatch } from './batch.ts';
import { decode, encodeFrame } from './frames.ts';
import { isSynchronized, observeClock } from './log-clock.ts';
import type { MessageOf } from './messages.ts';
import { fetchMissingBatch, markCommitted } from './ordering.ts';
import { broadcast, isPrimary, type Replica, send, sendFrame } from './replica.ts';
import { suspect } from './requests.ts';
import { isStalled, needsState, type Slot, slotAt } from './state.ts';
import { statusMessage } from './status.ts';
import { announceViewChange, onWantedView } from './view-change.ts';

/** An idle replica sends its status once in this many periods. */
const IDLE_STATUS_PERIODS = 8;
/** The number of sequence numbers whose messages are resent, or whose batches are fetched again, in one period. */
const RESENT_SLOTS_MAX = 32;

/** Starts a retransmission period. */
export function startPeriod(replica: Replica): void {
  const { state, settings, durable } = replica;
  const isBusy =
    state.period.isBehind ||
    !durable.isActive ||
    state.pending.size > 0 ||
    state.lastProposed > state.lastExecuted ||
    needsState(state) ||
    !isSynchronized(state.clock, settings);
  state.idlePeriods = Math.min(state.idlePeriods + 1, 2);
  state.period.helped.clear();
  state.period.endorsed.clear();
  state.period.isBehind = false;
  if (++state.periods % IDLE_STATUS_PERIODS === 0 || isBusy) broadcast(replica, statusMessage(replica));
  if (!isPrimary(replica)) announceViewChange(replica);
  if (isStalled(state))
    for (const [sequence, slot] of slotsAfter(replica, state.lastExecuted)) fetchMissingBatch(replica, sequence, slot);
}

function* slotsAfter({ state, durable }: Replica, lastExecuted: number): Generator<[number, Slot]> {
  const first = Math.max(lastExecuted, durable.stable.sequence) + 1;
  for (let i = 0; i < RESENT_SLOTS_MAX; i++) {
    const slot = state.slots.get(first + i);
    if (slot !== undefined) yield [first + i, slot];
  }
}

export function onStatus(replica: Replica, peer: NodeId, status: MessageOf<'status'>): void {
  const { state, settings, durable, rules } = replica;
  observeClock(state.clock, settings, peer, replica.now, status.time);
  onWantedView(replica, peer, status.wantedView);
  for (const client of status.suspects) suspect(replica, client);
  if (
    status.lastExecuted > state.lastExecuted ||
    status.stable > durable.stable.sequence ||
    status.view > durable.view
  ) {
    state.period.isBehind = true;
  }
  const missesView =
    durable.isActive && (status.view < durable.view || (status.view === durable.view && !status.isActive));
  if (!(status.isStarting || status.isStalled || missesView) || state.period.helped.has(peer)) return;
  state.period.helped.add(peer);
  if (status.isStarting) send(replica, peer, statusMessage(replica));
  if (missesView && durable.announcement !== null && rules.relaysNewView())
    sendFrame(replica, peer, durable.announcement);
  if (!status.isStalled) return;
  resendCheckpoints(replica, peer, status);
  reportExecuted(replica, peer, status);
  if (durable.isActive && status.isActive && status.view === durable.view) {
    for (const [sequence, slot] of slotsAfter(replica, Math.max(status.lastExecuted, status.stable)))
      resendVotes(replica, peer, sequence, slot);
  }
}

function resendCheckpoints(replica: Replica, peer: NodeId, status: MessageOf<'status'>): void {
  const { state, settings, durable } = replica;
  if (status.stable < durable.stable.sequence)
    send(replica, peer, { kind: 'stable', certificate: durable.stable.frames });
  for (const [sequence, votes] of state.checkpoints) {
    const own = votes.get(settings.self);
    if (own !== undefined && sequence > status.stable) sendFrame(replica, peer, own.frame);
  }
}

function reportExecuted(replica: Replica, peer: NodeId, status: MessageOf<'status'>): void {
  const { state, durable } = replica;
  const first = Math.max(status.lastExecuted, status.stable, durable.stable.sequence) + 1;
  const digests: string[] = [];
  // After a restart, the replica does not know the digests that its latest snapshot covers.
  for (let sequence = first; sequence <= state.lastExecuted; sequence++) {
    const digest = state.slots.get(sequence)?.committed ?? null;
    if (digest === null) break;
    digests.push(digest);
  }
  if (digests.length > 0) send(replica, peer, { kind: 'executed', first, digests });
}

function resendVotes(replica: Replica, peer: NodeId, sequence: number, slot: Slot): void {
  const { proposal, committed } = slot;
  if (proposal === null || proposal.phase === 'received') return;
  const { view } = replica.durable;
  const { digest } = proposal;
  if (!isPrimary(replica)) {
    send(replica, peer, { kind: 'prepare', view, sequence, digest });
  } else if (slot.prepares.get(peer)?.view !== view) {
    const header = decode(proposal.header, replica.settings.group);
    const batch = slot.batches.get(digest);
    if (header !== undefined && batch !== undefined)
      sendFrame(replica, peer, encodeFrame(header.body, header.tags, batch.bytes));
  }
  // A batch that committed in an earlier view is final, so a COMMIT for it is safe without preparing it again.
  if (proposal.phase === 'prepared' || committed === digest)
    send(replica, peer, { kind: 'commit', view, sequence, digest });
}

/** A digest that f+1 replicas executed is committed, because one of them is correct. */
export function onExecutedReport(replica: Replica, peer: NodeId, { first, digests }: MessageOf<'executed'>): void {
  const { state, settings, rules } = replica;
  for (const [i, digest] of digests.entries()) {
    if (!rules.isInWindow(state, first + i, 'executed')) continue;
    const slot = slotAt(state, first + i);
    if (slot.committed !== null) continue;
    slot.claims.set(peer, digest);
    if ([...slot.claims.values()].filter((other) => other === digest).length > settings.faults)
      markCommitted(replica, first + i, slot, digest);
  }
}

export function onFetchBatch(replica: Replica, peer: NodeId, { sequence, digest }: MessageOf<'fetch-batch'>): void {
  const batch = replica.state.slots.get(sequence)?.batches.get(digest);
  if (batch === undefined) return replica.ignore('fetch of a missing batch');
  send(replica, peer, { kind: 'batch', sequence, batch: batch.bytes });
}

export function onBatch({ state, settings, cryptography, ignore }: Replica, message: MessageOf<'batch'>): void {
  const slot = state.slots.get(message.sequence);
  if (slot === undefined || slot.committed === null || slot.batches.has(slot.committed))
    return ignore('unrequested batch');
  const batch = parseBatch(message.batch, settings, cryptography);
  if (batch?.digest !== slot.committed) return ignore('invalid batch');
  slot.batches.set(batch.digest, batch);
}
