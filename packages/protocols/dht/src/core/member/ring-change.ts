/** Adopts new rings, starts range transfers, and proposes the commands that end a transition. */
import type { NodeId } from '@troupe/protocol';
import { entriesOf } from '../data/merkle-store.ts';
import { countHints } from '../repair/handoff.ts';
import { abortJobs, progressOf, sourcesOf, startJob } from '../repair/sync.ts';
import { lostPartitionsOf, placementOf, type Replicas } from '../ring/placement.ts';
import { activeMembers, findMember, isLeaving, type Ring, type RingCommand } from '../ring/ring.ts';
import { metaChanged, removeKey, send, sendWhenDurable } from '../state/journal.ts';
import type { Step, Transfer, View } from '../state/state.ts';
import { restartBatches } from './coordinator.ts';

export function viewOf(ring: Ring, self: NodeId, incarnation: number): View {
  const members = activeMembers(ring);
  const listed = findMember(members, self);
  const me = listed?.incarnation === incarnation ? listed : null;
  const placement = placementOf(ring);
  const holds = placement.map(({ holders }) => me !== null && holders.includes(self));
  return { ring, active: members.map(({ id }) => id), me, placement, holds };
}

export function newTransfer(total: number): Transfer {
  return { total, done: 0, keys: 0, bytes: 0, requests: [], isReady: false };
}

/** Switches to a ring of the same store if it is newer. */
export function adoptRing(step: Step, ring: Ring): void {
  const { state } = step;
  const before = state.view;
  // Generations restart with each epoch, so the others would accept an outdated member's keys again.
  if (ring.epoch <= before.ring.epoch || state.isOutdated) return;
  state.isOutdated = state.boot.hasRecords && hasMissedTransition(before, ring);
  if (state.isOutdated) return;
  abortJobs(step);
  state.view = viewOf(ring, state.self, state.incarnation);
  state.full = state.full.filter((id) => id === state.self || state.view.active.includes(id));
  state.generation = 0;
  state.purge = null;
  state.purged.clear();
  state.unacknowledgedPurge = null;
  state.handoff = null;
  metaChanged(state);
  dropPartitions(step, before);
  for (const to of new Set([...state.view.active, ...before.active])) {
    if (to !== state.self) send(step, to, { kind: 'ring', ring });
  }
  enterEpoch(step);
  restartBatches(step);
}

/** A transition ends only after every member has stored its ring. Records that lack one are an older copy. */
function hasMissedTransition({ me, ring: stored }: View, ring: Ring): boolean {
  if (me === null || findMember(activeMembers(ring), me.id)?.since !== me.since) return false;
  return ring.transitions > stored.transitions + (stored.next === null ? 0 : 1);
}

/**
 * A new owner pulls from every old owner, because a write with W = 1 may be on any one of them. An owner that stays also
 * pulls, because it may have missed a write that only a leaving owner has. After a data loss all partitions are
 * compared, because the lost member may have held hints for any of them.
 *
 * The new owners also pull from each other, because a fallback that becomes an owner no longer hands off its hints:
 * 1. Owner A and fallback F acknowledge a write with W = 2.
 * 2. A is removed, and F takes over the partition. No old owner has the write.
 * 3. Unless the other owners pull from F, the transition ends with one copy, and the loss of F loses the write.
 */
export function enterEpoch(step: Step): void {
  const { state, out, now, rules } = step;
  const { me, ring } = state.view;
  const peersOf = (replicas: Replicas): readonly NodeId[] =>
    rules.pullers(replicas, ring.lost.length > 0).includes(state.self) ? rules.transferSources(replicas) : [];
  const lost = lostPartitionsOf(state.view.placement);
  state.lostPartitions = [...new Set([...state.lostPartitions, ...lost])].sort((a, b) => a - b);
  // A member that is added at this epoch starts empty, so it has no hints from an earlier one.
  const added = activeMembers(ring).filter(({ since }) => since === ring.epoch);
  const sources = me === null ? [] : sourcesOf(state, peersOf).filter(({ peer }) => !findMember(added, peer));
  state.transfer = newTransfer(sources.reduce((sum, { partitions }) => sum + partitions.length, 0));
  state.due.proposal = now;
  out.indicate({ kind: 'ring', ring, transfer: progressOf(state) });
  if (sources.length > 0) startJob(step, 'transfer', sources, null);
  advanceTransition(step);
}

/** Proposes `rejoin` if this member has lost its data, or `ready` once its part of the transition is complete. */
export function advanceTransition(step: Step): void {
  const { state } = step;
  const { self, view, transfer, incarnation } = state;
  if (view.me === null) {
    const listed = findMember(activeMembers(view.ring), self);
    if (listed !== undefined) propose(step, { kind: 'rejoin', id: self, since: listed.since, incarnation });
    return;
  }
  if (view.ring.next === null || transfer.done < transfer.total) return;
  // A leaving member admits no operations, and finishes the ones that it has.
  if (isLeaving(view.ring, self) && state.batches.values().some(({ isReserved }) => !isReserved)) return;
  if (transfer.isReady) propose(step, { kind: 'ready', id: self, epoch: view.ring.epoch });
  else if (countHints(state) === 0) sendWhenDurable(step, self, { kind: 'transferred' });
}

export function onTransferred(step: Step): void {
  step.state.transfer.isReady = true;
  advanceTransition(step);
}

function propose({ state, out, now }: Step, command: RingCommand): void {
  if (now < state.due.proposal) return;
  state.due.proposal = now + state.settings.timeoutTicks;
  out.indicate({ kind: 'propose', command });
}

/**
 * An old owner drops a partition once the transition has ended, because every new owner has pulled it. A member that was
 * out of the ring drops everything, because purges have not waited for it and its entries could undo deletes.
 */
function dropPartitions({ state, rules }: Step, before: View): void {
  const { view, store, self } = state;
  const wasOutside = view.me?.since !== before.me?.since;
  const hasSettled = view.ring.transitions > before.ring.transitions;
  for (const [partition, { owners }] of before.placement.entries()) {
    const isHandedOver = !view.holds[partition] && rules.dropsPartition(owners.includes(self), hasSettled);
    if (!wasOutside && !isHandedOver) continue;
    for (const [key] of entriesOf(store, partition)) removeKey(state, key);
  }
}
