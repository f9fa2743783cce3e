/** Leadership transfer to a member that has the leader's whole log. @paper Ongaro's thesis §3.10 */
import type { NodeId, RequestId } from '@troupe/protocol';
import { lastIndexOf } from '../log/log.ts';
import { configurationOf, isVoter } from '../membership/member-roles.ts';
import type { Progress } from '../replication/progress.ts';
import { peerOf, sendEntries } from '../replication/replication.ts';
import { endThrifty } from '../replication/thrifty.ts';
import { giveUpTransfer } from '../requests/pending.ts';
import { reject } from '../requests/rejection.ts';
import type { Leadership, Step } from '../state.ts';

export function onTransferLeadership(step: Step, id: RequestId | null, to: NodeId | null): void {
  const { state, out } = step;
  const { durable, volatile, settings, leadership } = state;
  if (leadership === null) return reject(step, id, 'not-leader', 'This member is not the leader.');
  if (leadership.transfer !== null) {
    return reject(
      step,
      id,
      'transferring',
      `A leadership transfer to ${leadership.transfer.to} is already in progress.`,
    );
  }
  if (to === settings.self) {
    return out.reply(id, { kind: 'leadership-transferred', leader: settings.self, term: durable.term });
  }
  const peer = to === null ? bestSuccessor(step, leadership) : peerOf(leadership, to);
  if (peer === undefined || !maySucceed(step, peer.node)) {
    return reject(
      step,
      id,
      'not-for-this-role',
      `Cannot transfer leadership to ${to ?? 'another member'}: the successor must be a responsive voter that is not a witness.`,
    );
  }
  // Proposals are rejected during a transfer, so do not start one to an unresponsive member.
  if (!isResponsive(peer))
    return reject(step, id, 'not-heard', `Cannot transfer leadership to ${peer.node}: it is unresponsive.`);
  leadership.transfer = { to: peer.node, isTimeoutNowSent: false };
  volatile.transferRequest = { id };
  out.setTimer('transfer', settings.electionTimeoutTicks);
  if (leadership.sparingSince !== null) endThrifty(step, leadership);
  sendEntries(step, peer);
  handOver(step, leadership, peer);
}

/** Tells the successor to campaign once it has the whole log. */
export function handOver(step: Step, leadership: Leadership, peer: Progress): void {
  const { state, out } = step;
  const { transfer, lease } = leadership;
  const { term, log } = state.durable;
  if (transfer?.to !== peer.node || transfer.isTimeoutNowSent || peer.matchIndex < lastIndexOf(log)) return;
  transfer.isTimeoutNowSent = true;
  // The successor may campaign at any later time and will get votes, so the lease is no longer safe.
  lease.isVoid = true;
  out.send(peer.node, { kind: 'timeout-now', term });
}

/** The successor has not taken over in time. */
export function onTransferTimeout(step: Step, leadership: Leadership): void {
  leadership.transfer = null;
  leadership.transferFailedAt = step.now;
  giveUpTransfer(step);
}

/** Returns the responsive voter with the longest log. */
export function bestSuccessor(step: Step, { peers }: Leadership): Progress | undefined {
  let best: Progress | undefined;
  for (const peer of peers) {
    if (!isResponsive(peer) || !maySucceed(step, peer.node)) continue;
    if (best === undefined || peer.matchIndex > best.matchIndex) best = peer;
  }
  return best;
}

/** Includes the previous period, because `isActive` is false for everyone just after a quorum check. */
export function isResponsive({ isActive, wasActive }: Progress): boolean {
  return isActive || wasActive;
}

function maySucceed(step: Step, node: NodeId): boolean {
  const configuration = configurationOf(step);
  return isVoter(configuration, node) && !configuration.witnesses.includes(node);
}
