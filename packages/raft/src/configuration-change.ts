/**
 * Changes of the configuration: one counts from the moment that its entry is in the log. A leader begins one where none is
 * under way and an entry of its own term is committed, and leaves a joint configuration once that is committed.
 *
 * 1. L1 of term 1 adds n5 and is cut off before anyone hears; 2. L2 of term 2 adds n6 and commits that by a quorum without
 * n5; 3. L1 is elected in term 3 by a quorum of its own change, and has what L2 committed overwritten. Hence the entry of the
 * leader's own term: L2's would have made L1 fall behind.
 *
 * @paper Raft §6; Ongaro's thesis §4
 */
import { compareIds, type RequestId } from '@troupe/protocol';
import { configurationAt, forgetBefore } from './configurations.ts';
import { type Configuration, ENTRY_BYTES, type LogIndex } from './entry.ts';
import { lastIndexOf, termAt } from './log.ts';
import { isLeaving, isMember, isRemoved, isSelfVoter, shareOf } from './members.ts';
import { changeConfiguration, isJoint, membersOf } from './membership.ts';
import { createProgress } from './progress.ts';
import { refuse, refuseForDisk } from './refusal.ts';
import { appendOwn, logTime, sendHeartbeat, sendHeartbeats, sendShare } from './replication.ts';
import type { RaftRequest } from './requests.ts';
import { becomeFollower, becomeVoterOrLearner } from './roles.ts';
import type { Leadership, Step } from './state.ts';
import { endSparing } from './thrift.ts';
import { bestSuccessor } from './transfer.ts';

type ChangeRequest = Extract<RaftRequest, { kind: 'change-membership' }>;

export function onChangeMembership(step: Step, id: RequestId | null, { change, ifVoters }: ChangeRequest): void {
  const { state, rules } = step;
  const { durable, volatile, leadership } = state;
  if (volatile.disk.failure !== null) return refuseForDisk(step, id, volatile.disk.failure);
  if (leadership === null) return refuse(step, id, 'not-leader', 'the leader, got a member that is not');
  if (isLeaving(step, leadership)) {
    return refuse(step, id, 'transferring', 'a leader that stays, got one that hands over');
  }
  const { index, configuration } = inForce(step);
  if (index > volatile.commitIndex) {
    return refuse(step, id, 'change-in-progress', `no change under way, got one at index ${index}`);
  }
  if (!rules.mayChangeMembership(termAt(durable.log, volatile.commitIndex), durable.term)) {
    return refuse(step, id, 'change-in-progress', 'a leader that has committed an entry of its term, got a new one');
  }
  const { voters } = configuration;
  if (
    ifVoters !== undefined &&
    (ifVoters.length !== voters.length || voters.some((node) => !ifVoters.includes(node)))
  ) {
    return refuse(step, id, 'change-in-progress', `the voters ${ifVoters.join(', ')}, got ${voters.join(', ')} by now`);
  }
  const changed = changeConfiguration(configuration, change);
  if ('refused' in changed) {
    const { leader } = volatile;
    return step.out.reply(id, { kind: 'refused', reason: 'invalid-change', leader, detail: changed.refused });
  }
  leadership.change = { id, index: appendConfiguration(step, leadership, changed.ok) };
}

/** Another configuration is in force, by what was appended, truncated or installed. */
export function configurationChanged(step: Step): void {
  const { index, configuration } = inForce(step);
  adopt(step, configuration);
  step.out.indicate({ kind: 'configuration-changed', index, configuration });
}

/** These entries, all of them configurations, are committed. */
export function configurationsCommitted(step: Step, indices: readonly LogIndex[]): void {
  const { state, out } = step;
  const { configurations } = state.volatile;
  const { self } = state.settings;
  const { index: joinedAfter } = state.joinedAfter ?? { index: 0 };
  const wasRemoved = indices.some((index) => {
    const before = configurationAt(configurations, (index - 1) as LogIndex).configuration;
    return index > joinedAfter && isRemoved(before, configurationAt(configurations, index).configuration, self);
  });
  forgetBefore(configurations, indices[indices.length - 1] as LogIndex);
  const { configuration } = inForce(step);
  adopt(step, configuration);
  // The log also tells of removals before it was added again: by these it must not be stopped.
  if (wasRemoved && !isMember(configuration, self)) out.indicate({ kind: 'removed' });
}

/**
 * What a leader does about its configuration once more is committed, or once it stays after all: while it hands over, it leaves no
 * joint configuration. 1. It has told n2 to stand; 2. n3 gets the entry that leaves; 3. n2's log is shorter, n3 refuses it its vote, and
 * nobody leads. Whoever takes over leaves instead.
 */
export function leadConfiguration(step: Step, leadership: Leadership): void {
  const { state, out, rules } = step;
  const { durable, volatile } = state;
  const { index, configuration } = inForce(step);
  if (index > volatile.commitIndex) return;
  const isOwnTerm = rules.mayChangeMembership(termAt(durable.log, volatile.commitIndex), durable.term);
  if (isJoint(configuration) && configuration.autoLeave && isOwnTerm) {
    if (leadership.transfer !== null) return;
    const left = changeConfiguration(configuration, { kind: 'leave-joint' });
    if ('ok' in left) {
      const leaving = appendConfiguration(step, leadership, left.ok);
      if (leadership.change !== null) leadership.change.index = leaving;
    }
    return;
  }
  const { change } = leadership;
  if (change !== null && change.index <= volatile.commitIndex) {
    leadership.change = null;
    out.reply(change.id, { kind: 'membership-changed', index: change.index, configuration });
  }
  if (!isSelfVoter(step)) leave(step, leadership);
}

/** A member that is none any more has heard so, or won't. */
export function tellDeparting(step: Step, leadership: Leadership): void {
  const { volatile } = step.state;
  const { index } = inForce(step);
  if (index > volatile.commitIndex || !leadership.peers.some(({ isDeparting }) => isDeparting)) return;
  leadership.peers = leadership.peers.filter((peer) => {
    if (!peer.isDeparting || peer.matchIndex < index) return true;
    if (peer.toldCommit >= index) return false;
    sendHeartbeat(step, peer);
    return true;
  });
}

/** Those that are not heard of any more are given up. */
export function forgetDeparting(leadership: Leadership): void {
  leadership.peers = leadership.peers.filter(({ isDeparting, isActive }) => !isDeparting || isActive);
}

function appendConfiguration(step: Step, leadership: Leadership, data: Configuration): LogIndex {
  const { term, log } = step.state.durable;
  const time = logTime(step, leadership);
  appendOwn(step, leadership, [{ kind: 'configuration', term, time, bytes: ENTRY_BYTES, data }]);
  const index = lastIndexOf(log);
  configurationChanged(step);
  // To all: the quorum that did without spares may be none of this configuration, and who is removed must hear of it.
  endSparing(step, leadership);
  return index;
}

function adopt(step: Step, configuration: Configuration): void {
  const { state } = step;
  const { leadership, settings, durable } = state;
  becomeVoterOrLearner(step);
  if (leadership === null) return;
  const { lease } = leadership;
  // One that is added again before it was forgotten may come with an empty disk: nothing is known of it.
  const peers = leadership.peers.filter(({ node, isDeparting }) => !isDeparting || !isMember(configuration, node));
  leadership.peers = peers;
  for (const peer of peers) {
    peer.isDeparting = !isMember(configuration, peer.node);
    peer.gets = shareOf(step, peer.node);
  }
  for (const node of membersOf(configuration)) {
    if (node === settings.self || peers.some((peer) => peer.node === node)) continue;
    peers.push(createProgress(node, (lastIndexOf(durable.log) + 1) as LogIndex, shareOf(step, node)));
  }
  peers.sort((a, b) => compareIds(a.node, b.node));
  // Those who answered the rounds up to here may be no quorum of this configuration.
  lease.startedAt = null;
  lease.roundMin = leadership.round + 1;
}

/** It has led until a configuration without it was committed; the one that is furthest goes on. @paper Raft §6 */
function leave(step: Step, leadership: Leadership): void {
  const { state, out } = step;
  const { term } = state.durable;
  // Who is removed with it gets that from nobody else: its successor knows no such member.
  sendShare(step, leadership, 'committed');
  sendHeartbeats(step, leadership);
  const successor = bestSuccessor(step, leadership);
  if (successor !== undefined) out.send(successor.node, { kind: 'timeout-now', term });
  becomeFollower(step, term, null);
}

function inForce({ state, rules }: Step): ReturnType<typeof configurationAt> {
  const { configurations, commitIndex } = state.volatile;
  return rules.configurationInForce(configurations, commitIndex);
}
