/** The leader's handlers: the start of its term, replies and heartbeats. @paper Raft, figure 2 (leaders) */
import type { NodeId } from '@troupe/protocol';
import { jointVoteResult } from '@troupe/quorum';
import { handOver, isResponsive, onTransferLeadership } from '../election/leadership-transfer.ts';
import { becomeFollower, becomeLeader } from '../election/roles.ts';
import { noteDelay, silenceTicksMax } from '../election/slow-links.ts';
import { ENTRY_BYTES, type Entry, weightOf } from '../log/entry.ts';
import { resendLostChunk } from '../log/snapshot-transfer.ts';
import { forgetDeparting, tellDeparting } from '../membership/configuration-change.ts';
import { configurationOf } from '../membership/member-roles.ts';
import type { AppendEntriesReply } from '../messages/messages.ts';
import { beginHeartbeatRound, onRoundAnswered } from '../requests/reads.ts';
import type { Leadership, Step } from '../state.ts';
import { waitOf } from '../storage/disk.ts';
import { tryCommit } from './advance-commit.ts';
import { beginPeriod, type Progress } from './progress.ts';
import { isIdle, quiesceLeader } from './quiescence.ts';
import { appendOwn, logTime, repair, replicate, sendEntries, sendHeartbeat, takeReply } from './replication.ts';

/** A leader transfers leadership if a disk write takes this many election timeouts. */
export const STALLED_TIMEOUTS = 8;

/** Starts the term with a no-op entry, by which the leader learns the commit index. @paper Raft §8 */
export function beginTerm(step: Step): void {
  const { state } = step;
  const { durable, volatile } = state;
  const { log } = durable;
  becomeLeader(step);
  const { leadership } = state;
  if (leadership === null) return;
  for (let place = volatile.commitIndex - log.base.index; place < log.entries.length; place++) {
    leadership.uncommittedBytes += weightOf(log.entries[place] as Entry);
  }
  const time = logTime(step, leadership);
  appendOwn(step, leadership, [{ kind: 'no-op', term: durable.term, time, bytes: ENTRY_BYTES, data: null }]);
  replicate(step, leadership);
}

export function onAppendEntriesReply(
  step: Step,
  leadership: Leadership,
  peer: Progress,
  message: AppendEntriesReply,
): void {
  const { state } = step;
  peer.shieldTicks = message.shieldTicks;
  if (message.round > peer.round && message.round <= leadership.round) {
    peer.round = message.round;
    onRoundAnswered(step, leadership);
  }
  if (takeReply(step, peer, message)) tryCommit(step);
  // The commit may have removed this member, which then stepped down.
  if (state.leadership !== leadership) return;
  handOver(step, leadership, peer);
  tellDeparting(step, leadership);
  resendLostChunk(step, peer);
  sendEntries(step, peer);
  peer.isQuiescent = message.isQuiescent === true;
  if (peer.isQuiescent) quiesceLeader(step, leadership);
}

/** Sends heartbeats, and resends whatever may have been lost. */
export function onHeartbeatTimeout(step: Step, leadership: Leadership): void {
  const { settings } = step.state;
  step.out.setTimer('heartbeat', settings.heartbeatTicks);
  step.state.volatile.ledAt = step.now;
  // Track activity even without `checkQuorum`. Leadership transfers and membership checks use it.
  if (!settings.checkQuorum && step.now - leadership.listensSince >= settings.electionTimeoutTicks)
    restartQuorumCheck(step, leadership);
  beginHeartbeatRound(step, leadership);
  repair(step, leadership);
  const quiesce = isIdle(step, leadership);
  for (const peer of leadership.peers) {
    peer.isQuiescent = false;
    sendHeartbeat(step, peer, quiesce);
  }
  handOverIfStalled(step, leadership);
  // A single voter is its own quorum.
  onRoundAnswered(step, leadership);
  if (quiesce) quiesceLeader(step, leadership);
}

/**
 * Transfers leadership away from a hung disk. The followers would keep committing without the leader's disk, while the
 * leader could never compact its log. A member with a hung disk cannot vote, so the leader stays and serves reads if
 * the others are not a quorum. Proposals are rejected during a transfer, so a failed one is not repeated immediately.
 */
function handOverIfStalled(step: Step, { transfer, transferFailedAt, peers }: Leadership): void {
  const { volatile, settings } = step.state;
  const { disk } = volatile;
  const wait = Math.min(waitOf(disk, step.now), step.now - (transferFailedAt ?? 0));
  if (transfer !== null || wait < STALLED_TIMEOUTS * settings.electionTimeoutTicks) return;
  const { voters, outgoing } = configurationOf(step);
  // A witness receives only entries that are durable at the leader, so it cannot be ahead.
  const isWorking = (peer: Progress): boolean =>
    isResponsive(peer) && (peer.gets === 'durable' || peer.matchIndex > disk.durableIndex);
  const votes = (node: NodeId): boolean => peers.some((peer) => peer.node === node && isWorking(peer));
  if (jointVoteResult(voters, outgoing, votes) === 'won') onTransferLeadership(step, null, null);
}

/** Steps down if no quorum has answered within an election timeout. @paper Ongaro's thesis §6.2 */
export function onCheckQuorum(step: Step, leadership: Leadership): void {
  const { state, out } = step;
  const { settings, durable } = state;
  const { voters, outgoing } = configurationOf(step);
  const { peers } = leadership;
  const isResponsive = (node: string): boolean =>
    node === settings.self || peers.some((peer) => peer.node === node && peer.isActive);
  const hasQuorum = jointVoteResult(voters, outgoing, isResponsive) === 'won';
  const waited = Math.max(settings.electionTimeoutTicks, step.now - leadership.listensSince);
  if (!hasQuorum && waited >= silenceTicksMax(step)) {
    const bytes = Math.max(leadership.uncommittedBytes, ...peers.map(({ inFlightBytes }) => inFlightBytes));
    noteDelay(step, { term: durable.term, bytes, waited: Number.POSITIVE_INFINITY });
    return becomeFollower(step, durable.term, null);
  }
  out.setTimer('check-quorum', settings.electionTimeoutTicks);
  if (hasQuorum) restartQuorumCheck(step, leadership);
  else noteDelay(step, { term: durable.term, bytes: 0, waited });
}

function restartQuorumCheck(step: Step, leadership: Leadership): void {
  forgetDeparting(leadership);
  beginPeriod(leadership, step.now);
}
