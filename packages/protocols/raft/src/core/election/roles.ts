/**
 * Role transitions. Only the `becomeX` functions write the role, and they answer whatever the old role left pending.
 */
import { assert, type NodeId, type Ticks } from '@troupe/protocol';
import type { LogIndex, Term } from '../log/entry.ts';
import { lastIndexOf, lastTermOf, lastTimeOf } from '../log/log.ts';
import { configurationOf, mayBeNeeded, shareOf } from '../membership/member-roles.ts';
import { membersOf, votersOf } from '../membership/membership.ts';
import { createProgress } from '../replication/progress.ts';
import { endFollowerReads, endLeadership, tellTransfer } from '../requests/pending.ts';
import type { Step } from '../state.ts';
import { writeHardState } from '../storage/persistence.ts';
import { silenceTicksMax } from './slow-links.ts';

/** The largest factor by which the election timeout backs off. */
const BACKOFF_MAX = 4;

/** Follows the leader of this term, if it is known. Learners and non-members do the same, but never campaign. */
export function becomeFollower(step: Step, term: Term, leader: NodeId | null): void {
  const { state, out } = step;
  const { volatile, leadership, candidacy } = state;
  const wasPreCandidate = volatile.role === 'pre-candidate';
  assert(term >= state.durable.term, 'the term never to decrease', { term, currentTerm: state.durable.term });
  const isNewTerm = enterTerm(step, term);
  volatile.role = mayBeNeeded(step) ? 'follower' : 'learner';
  state.candidacy = null;
  state.leadership = null;
  if (isNewTerm || leadership !== null) {
    volatile.matchedIndex = volatile.commitIndex;
    volatile.round = 0;
  }
  setLeader(step, leader, isNewTerm);
  if (leadership !== null) {
    out.cancelTimer('heartbeat');
    out.cancelTimer('check-quorum');
    out.cancelTimer('transfer');
    out.cancelTimer('spares');
    endLeadership(step, leadership);
  }
  if (wasPreCandidate) armNextAttempt(step);
  else if (leadership !== null || candidacy !== null) armElection(step);
}

/** Updates the role after a configuration change. A leader keeps its role until the change is committed. */
export function becomeVoterOrLearner(step: Step): void {
  const { state } = step;
  const { volatile } = state;
  const isNeeded = mayBeNeeded(step);
  if (volatile.role === 'leader' || isNeeded === (volatile.role !== 'learner')) return;
  state.candidacy = null;
  volatile.role = isNeeded ? 'follower' : 'learner';
}

/** Starts a pre-vote, which changes neither the term nor the vote. @paper Ongaro's thesis §9.6 */
export function becomePreCandidate(step: Step): void {
  const { state } = step;
  assert(state.leadership === null, 'a leader to step down before it campaigns');
  state.volatile.role = 'pre-candidate';
  state.candidacy = { votes: new Map([[state.settings.self, true]]), isTransfer: false };
  setLeader(step, null, false);
  armNextAttempt(step);
}

/** Starts an election. The member's own vote counts once it is durable. @paper Raft §5.2 */
export function becomeCandidate(step: Step, isTransfer: boolean): void {
  const { state } = step;
  const { durable, volatile, settings } = state;
  assert(state.leadership === null, 'a leader to step down before it campaigns');
  volatile.role = 'candidate';
  state.candidacy = { votes: new Map(), isTransfer };
  durable.term = (durable.term + 1) as Term;
  durable.vote = settings.self;
  writeHardState(step);
  volatile.matchedIndex = volatile.commitIndex;
  volatile.round = 0;
  setLeader(step, null, true);
  armElection(step);
}

export function becomeLeader(step: Step): void {
  const { state, out, now } = step;
  const { durable, volatile, settings } = state;
  const { log } = durable;
  const nextIndex = (lastIndexOf(log) + 1) as LogIndex;
  const { term } = durable;
  assert(volatile.role === 'candidate', 'only a candidate to become the leader', { term, role: volatile.role });
  // Election Safety: an entry of this term would have come from another leader.
  assert(lastTermOf(log) < term, 'a new leader to have no entry of its term', { term });
  volatile.role = 'leader';
  state.candidacy = null;
  state.leadership = {
    peers: membersOf(configurationOf(step))
      .filter((node) => node !== settings.self)
      .map((node) => createProgress(node, nextIndex, shareOf(step, node))),
    uncommittedBytes: 0,
    timeBase: (lastTimeOf(log) + idleTicks(step)) as Ticks,
    startedAt: now,
    listensSince: now,
    sparingSince: null,
    proposals: [],
    round: 0,
    confirmedRound: 0,
    reads: [],
    lease: { sent: [], startedAt: null, roundMin: 0, isVoid: false },
    transfer: null,
    transferFailedAt: null,
    change: null,
    activeAt: now,
  };
  volatile.incoming = null;
  setLeader(step, settings.self, true);
  out.cancelTimer('election');
  out.setTimer('heartbeat', settings.heartbeatTicks);
  if (settings.checkQuorum) out.setTimer('check-quorum', settings.electionTimeoutTicks);
}

/**
 * Sets a fresh random election timeout. The timeout has two halves. The fixed first half starts when the leader is
 * heard, and stickiness applies during it. The random second half is drawn when the first has passed. @paper Raft §9.3
 */
export function armElection(step: Step): void {
  const { state, out } = step;
  state.volatile.isLeaderRecent = false;
  const { electionTimeoutTicks } = state.settings;
  out.setTimer('election', (backoff(step) * (electionTimeoutTicks + drawHalf(step))) as Ticks);
}

/**
 * Returns the backoff factor, which doubles with each failed election. When many groups start together,
 * replies can take longer than an election timeout, and each candidate is overtaken by the next. Every winner appends
 * an entry, so the terms since the last entry count the failed elections.
 */
function backoff({ state }: Step): number {
  const { term, log } = state.durable;
  const unwon = term - lastTermOf(log) - 1;
  return Math.min(2 ** Math.max(0, unwon), BACKOFF_MAX);
}

/** Schedules the next attempt of a pre-candidate. */
function armNextAttempt(step: Step): void {
  armElection(step);
  hurryNextAttempt(step, votersOf(configurationOf(step)).length);
}

/**
 * Campaigns again after `turns` heartbeats, if any early attempts remain. They are limited so that an unelectable
 * member cannot overtake an electable one forever.
 */
export function hurryNextAttempt({ state, out }: Step, turns: number): void {
  if (state.volatile.hurriedTimeouts === 0) return;
  state.volatile.hurriedTimeouts--;
  out.setTimer('election', (turns * state.settings.heartbeatTicks) as Ticks);
}

/**
 * Starts an early election after the leader has stopped. Voters campaign one heartbeat apart until the normal timeout
 * would have expired.
 */
export function hurryElection(step: Step, turn: number): void {
  const { volatile, settings } = step.state;
  setLeader(step, null, false);
  volatile.isLeaderRecent = false;
  const turnsOfAll = votersOf(configurationOf(step)).length * settings.heartbeatTicks;
  // Each attempt uses two: one when it starts, and one when it is rejected.
  volatile.hurriedTimeouts = 2 * Math.floor(settings.electionTimeoutTicks / turnsOfAll);
  step.out.setTimer('election', (turn * settings.heartbeatTicks) as Ticks);
}

/** Restarts the election timeout because the leader has been heard. */
export function putOffElection(step: Step): void {
  step.state.volatile.isLeaderRecent = true;
  step.out.setTimer('election', silenceTicksMax(step));
}

/** The first half of the election timeout has passed without a message from the leader. */
export function armSecondHalf(step: Step): void {
  step.state.volatile.isLeaderRecent = false;
  step.out.setTimer('election', drawHalf(step));
}

/** Records the leader of the current term, or null if it is unknown. */
export function setLeader(step: Step, leader: NodeId | null, isNewTerm: boolean): void {
  const { state, out } = step;
  const { volatile, durable, settings } = state;
  const hasChanged = volatile.leader !== leader;
  if (!hasChanged && (leader === null || !isNewTerm)) return;
  volatile.leader = leader;
  // With `checkQuorum`, stickiness lasts its full time even in a later term. See `onRequestVote`.
  if (leader === null && !settings.checkQuorum) volatile.isLeaderRecent = false;
  if (leader !== null) volatile.hurriedTimeouts = 0;
  out.indicate({ kind: 'leader-changed', leader, term: durable.term });
  endFollowerReads(step);
  if (leader !== null) tellTransfer(step, leader);
}

/**
 * Returns how long the previous leader is known to have led after the last entry. Dropping that time at each election would let
 * frequent leader changes extend leases and sessions without bound. Time without a leader is not counted, because clients could not
 * have renewed anything during it.
 */
function idleTicks({ state, now }: Step): number {
  const { appendedAt = now, ledAt = 0 } = state.volatile;
  return Math.max(0, ledAt - appendedAt);
}

function enterTerm(step: Step, term: Term): boolean {
  const { durable } = step.state;
  if (term <= durable.term) return false;
  durable.term = term;
  durable.vote = null;
  writeHardState(step);
  return true;
}

function drawHalf({ state, out }: Step): Ticks {
  return out.choose('election timeout', state.settings.electionTimeoutTicks) as Ticks;
}
