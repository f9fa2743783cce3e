/**
 * Quiescence: an idle group sets no timers and sends no messages.
 *
 * An idle leader marks its heartbeats with `quiesce`. A follower that has applied the whole log cancels its election
 * timer, and says so in its reply. When all members have said so within one heartbeat interval, the leader cancels its
 * timers too. Any other message wakes a member, and so does any request except `status` and a stale read.
 *
 * To the rest of the protocol a quiescent member is only a member with a slow clock, so safety is unaffected. It keeps its
 * leader stickiness, and a lease expires as usual. A failed leader is noticed when something wakes its followers: a
 * client whose request is not answered, or `coalesce` when the leader's node is unresponsive.
 *
 * @paper none; Dragonboat, TiKV and CockroachDB quiesce idle groups as well
 */
import type { NodeId, Ticks } from '@troupe/protocol';
import { armElection } from '../election/roles.ts';
import { lastIndexOf } from '../log/log.ts';
import { configurationOf, isLeaving, isMember } from '../membership/member-roles.ts';
import { votersOf } from '../membership/membership.ts';
import type { AppendEntries, RaftMessage } from '../messages/messages.ts';
import type { Leadership, Step } from '../state.ts';
import { sendWhenDurable } from '../storage/persistence.ts';
import { beginPeriod } from './progress.ts';

/** Whether the leader has been idle for long enough, and every member has its whole log. */
export function isIdle(step: Step, leadership: Leadership): boolean {
  const { state, now, rules } = step;
  const { quiesceTicks = 0 } = state.settings;
  const { activeAt = leadership.startedAt, change, reads, peers } = leadership;
  if (quiesceTicks === 0 || now - activeAt < quiesceTicks) return false;
  if (change !== null || reads.length > 0 || isLeaving(step, leadership) || !hasNothingToDo(step)) return false;
  return peers.every((peer) => rules.isCaughtUp(peer, state.volatile.commitIndex));
}

/** Cancels the leader's timers if every member has quiesced. */
export function quiesceLeader(step: Step, leadership: Leadership): void {
  const { state, out, rules } = step;
  if (!rules.haveAllQuiesced(leadership.peers) || !isIdle(step, leadership)) return;
  state.volatile.isQuiescent = true;
  out.cancelTimer('heartbeat');
  out.cancelTimer('check-quorum');
}

/** Cancels a follower's election timer if it has applied exactly the log that the leader's heartbeat describes. */
export function quiesceFollower(step: Step, { prevLogIndex }: AppendEntries): void {
  const { volatile, settings } = step.state;
  const { gathered, asked, confirmed } = volatile.reads;
  if (!settings.quiesceTicks || volatile.commitIndex !== prevLogIndex || !hasNothingToDo(step)) return;
  if (gathered.length + asked.length + confirmed.length > 0) return;
  volatile.isQuiescent = true;
  step.out.cancelTimer('election');
}

/** Called before a message is handled, if quiescence is on. */
export function wakeForMessage(step: Step, from: NodeId, message: RaftMessage): void {
  const { durable, volatile, leadership } = step.state;
  if (leadership === null) {
    // The leader's message restarts the election timer by itself.
    if (message.kind === 'append-entries' && message.term === durable.term && from === volatile.leader)
      volatile.isQuiescent = false;
    else if (step.rules.wakes(message.kind)) wake(step);
    return;
  }
  const isRoutine = message.kind === 'append-entries-reply' && message.term === durable.term;
  // A reply without the mark comes from a member whose election timer is running.
  if (!isRoutine || (volatile.isQuiescent === true && message.isQuiescent !== true)) wake(step);
}

/**
 * Records activity, and restarts the timers of a quiescent member.
 *
 * @param silentTicks how long the leader is known to have been unresponsive
 */
export function wake(step: Step, silentTicks = 0): void {
  const { state, out, now } = step;
  const { durable, volatile, settings, leadership } = state;
  if (leadership !== null) leadership.activeAt = now;
  if (volatile.isQuiescent !== true) return;
  volatile.isQuiescent = false;
  // Log time includes the quiescent period. The time of the last heartbeat bounds the promised stickiness.
  const ledAt = Math.max(volatile.ledAt ?? now, now - silentTicks) as Ticks;
  volatile.ledAt = ledAt;
  if (leadership === null) {
    out.setTimer('election', Math.max(0, ledAt + settings.electionTimeoutTicks - now) as Ticks);
    if (volatile.leader !== null) sendWhenDurable(step, volatile.leader, { kind: 'wake', term: durable.term });
    return;
  }
  out.setTimer('heartbeat', settings.heartbeatTicks);
  if (settings.checkQuorum) out.setTimer('check-quorum', settings.electionTimeoutTicks);
  beginPeriod(leadership, now);
}

/**
 * Wakes the group on behalf of a member that hears no leader and cannot campaign, such as a restarted learner. It would
 * otherwise stay behind until the next request.
 */
export function wakeVoters(step: Step): void {
  const { durable, settings } = step.state;
  const configuration = configurationOf(step);
  if (!settings.quiesceTicks || durable.term === 0 || !isMember(configuration, settings.self)) return;
  const others = votersOf(configuration).filter((voter) => voter !== settings.self);
  for (const voter of others) sendWhenDurable(step, voter, { kind: 'wake', term: durable.term });
  armElection(step);
}

function hasNothingToDo({ state: { durable, volatile } }: Step): boolean {
  const { commitIndex, disk, taking } = volatile;
  return commitIndex === lastIndexOf(durable.log) && disk.writes.length === 0 && disk.failure === null && !taking;
}
