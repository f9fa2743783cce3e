/**
 * Membership changes. A configuration takes effect as soon as its entry is in the log. A leader starts a change only if
 * none is in progress and it has committed an entry of its own term. It leaves a joint configuration once that is
 * committed.
 *
 * The entry of its own term prevents this: 1. L1 adds n5 in term 1 and is partitioned before replicating. 2. L2 adds
 * n6 in term 2 and commits with a quorum that excludes n5. 3. L1 is elected in term 3 by a quorum of its own
 * configuration, and overwrites what L2 committed.
 *
 * @paper Raft §6; Ongaro's thesis §4
 */
import { assert, compareIds, type RequestId } from '@troupe/protocol';
import { bestSuccessor } from '../election/leadership-transfer.ts';
import { becomeFollower, becomeVoterOrLearner } from '../election/roles.ts';
import { type Configuration, ENTRY_BYTES, type LogIndex } from '../log/entry.ts';
import { lastIndexOf, termAt } from '../log/log.ts';
import { createProgress } from '../replication/progress.ts';
import { appendOwn, logTime, sendHeartbeat, sendHeartbeats, sendShare } from '../replication/replication.ts';
import { endThrifty } from '../replication/thrifty.ts';
import { reject, rejectForDisk } from '../requests/rejection.ts';
import type { RaftRequest } from '../requests/requests.ts';
import type { Leadership, Step } from '../state.ts';
import { configurationAt, forgetBefore } from './configurations.ts';
import { isLeaving, isMember, isRemoved, isSelfVoter, shareOf } from './member-roles.ts';
import { changeConfiguration, isJoint, membersOf } from './membership.ts';

type ChangeRequest = Extract<RaftRequest, { kind: 'change-membership' }>;

export function onChangeMembership(step: Step, id: RequestId | null, { change, ifVoters }: ChangeRequest): void {
  const { state, rules } = step;
  const { durable, volatile, leadership } = state;
  if (volatile.disk.failure !== null) return rejectForDisk(step, id, volatile.disk.failure);
  if (leadership === null) return reject(step, id, 'not-leader', 'This member is not the leader.');
  if (isLeaving(step, leadership)) {
    return reject(step, id, 'transferring', 'The leader is transferring leadership.');
  }
  const { index, configuration } = inForce(step);
  if (index > volatile.commitIndex) {
    return reject(step, id, 'change-in-progress', `The membership change at index ${index} is not committed yet.`);
  }
  if (!rules.mayChangeMembership(termAt(durable.log, volatile.commitIndex), durable.term)) {
    return reject(step, id, 'change-in-progress', 'The new leader has not committed an entry of its term yet.');
  }
  const { voters } = configuration;
  if (
    ifVoters !== undefined &&
    (ifVoters.length !== voters.length || voters.some((node) => !ifVoters.includes(node)))
  ) {
    return reject(
      step,
      id,
      'change-in-progress',
      `The voters have changed from ${ifVoters.join(', ')} to ${voters.join(', ')}.`,
    );
  }
  const changed = changeConfiguration(configuration, change);
  if ('refused' in changed) {
    const { leader } = volatile;
    return step.out.reply(id, { kind: 'refused', reason: 'invalid-change', leader, detail: changed.refused });
  }
  leadership.change = { id, index: appendConfiguration(step, leadership, changed.ok) };
}

/** Adopts the configuration that is in force after an append, a truncation or a snapshot. */
export function configurationChanged(step: Step): void {
  const { index, configuration } = inForce(step);
  adopt(step, configuration);
  step.out.indicate({ kind: 'configuration-changed', index, configuration });
}

/** Handles newly committed configuration entries. */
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
  // The log may contain removals from before this member was added again. Those must not stop it.
  if (wasRemoved && !isMember(configuration, self)) out.indicate({ kind: 'removed' });
}

/**
 * Continues a membership change after a commit or a failed transfer. The leader does not leave a joint configuration
 * during a transfer, and its successor does so instead. Otherwise another voter could receive the new entry first and
 * reject the successor for its shorter log.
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

/** Notifies removed members that their removal is committed, then forgets them. */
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

/** Forgets removed members that no longer answer. */
export function forgetDeparting(leadership: Leadership): void {
  leadership.peers = leadership.peers.filter(({ isDeparting, isActive }) => !isDeparting || isActive);
}

function appendConfiguration(step: Step, leadership: Leadership, data: Configuration): LogIndex {
  const { term, log } = step.state.durable;
  const time = logTime(step, leadership);
  assert(inForce(step).index <= step.state.volatile.commitIndex, 'one membership change at a time', { term });
  appendOwn(step, leadership, [{ kind: 'configuration', term, time, bytes: ENTRY_BYTES, data }]);
  const index = lastIndexOf(log);
  configurationChanged(step);
  // Send to everyone. The thrifty quorum may not be a quorum of the new configuration, and a removed member must learn
  // of it.
  endThrifty(step, leadership);
  return index;
}

function adopt(step: Step, configuration: Configuration): void {
  const { state } = step;
  const { leadership, settings, durable } = state;
  becomeVoterOrLearner(step);
  if (leadership === null) return;
  const { lease } = leadership;
  // A member that is added again may have an empty disk, so discard its old progress.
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
  // The members that answered earlier rounds may not be a quorum of this configuration.
  lease.startedAt = null;
  lease.roundMin = leadership.round + 1;
}

/**
 * Steps down after the leader's own removal is committed, and hands over to the most up-to-date voter. @paper Raft §6
 */
function leave(step: Step, leadership: Leadership): void {
  const { state, out } = step;
  const { term } = state.durable;
  // Members removed by the same change must be notified now, because the successor will not contact them.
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
