/** Who a member is. Only the functions named `becomeX` write its role; what its old role owed ends with it. */
import type { NodeId, Ticks } from '@troupe/protocol';
import type { LogIndex, Term } from './entry.ts';
import { lastIndexOf, lastTermOf, lastTimeOf } from './log.ts';
import { configurationOf, mayBeNeeded, shareOf } from './members.ts';
import { membersOf, votersOf } from './membership.ts';
import { writeHardState } from './persistence.ts';
import { createProgress } from './progress.ts';
import type { Step } from './state.ts';
import { endFollowerReads, endLeadership, tellTransfer } from './waiting.ts';

/** How many times as long an election timeout may become. */
const PATIENCE_MAX = 4;

/**
 * Follows whoever leads this term, once that is known. A learner, and one that is no member, does the same without ever
 * standing for election.
 */
export function becomeFollower(step: Step, term: Term, leader: NodeId | null): void {
  const { state, out } = step;
  const { volatile, leadership, candidacy } = state;
  const wasPreCandidate = volatile.role === 'pre-candidate';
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

/** The configuration has made a voter of this member, or takes its vote away. A leader stays one until that is committed. */
export function becomeVoterOrLearner(step: Step): void {
  const { state } = step;
  const { volatile } = state;
  const isNeeded = mayBeNeeded(step);
  if (volatile.role === 'leader' || isNeeded === (volatile.role !== 'learner')) return;
  state.candidacy = null;
  volatile.role = isNeeded ? 'follower' : 'learner';
}

/** Asks whether it could win: neither its term nor its vote changes. @paper Ongaro's thesis §9.6 */
export function becomePreCandidate(step: Step): void {
  const { state } = step;
  state.volatile.role = 'pre-candidate';
  state.candidacy = { votes: new Map([[state.settings.self, true]]), isTransfer: false };
  setLeader(step, null, false);
  armNextAttempt(step);
}

/** Its vote for itself counts once it is durable. @paper Raft §5.2 */
export function becomeCandidate(step: Step, isTransfer: boolean): void {
  const { state } = step;
  const { durable, volatile, settings } = state;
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
  volatile.role = 'leader';
  state.candidacy = null;
  state.leadership = {
    peers: membersOf(configurationOf(step))
      .filter((node) => node !== settings.self)
      .map((node) => createProgress(node, nextIndex, shareOf(step, node))),
    uncommittedBytes: 0,
    timeBase: lastTimeOf(log),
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
  };
  volatile.incoming = null;
  setLeader(step, settings.self, true);
  out.cancelTimer('election');
  out.setTimer('heartbeat', settings.heartbeatTicks);
  if (settings.checkQuorum) out.setTimer('check-quorum', settings.electionTimeoutTicks);
}

/**
 * An election timeout is drawn anew each time. It has two halves: the fixed first one begins when the leader is heard, and
 * while it lasts nobody else is helped to its office; the second is drawn when the first has passed. @paper Raft §9.3
 */
export function armElection(step: Step): void {
  const { state, out } = step;
  state.volatile.isLeaderRecent = false;
  const { electionTimeoutTicks } = state.settings;
  out.setTimer('election', (patience(step) * (electionTimeoutTicks + drawHalf(step))) as Ticks);
}

/**
 * Each election that nobody has won doubles the time for the next, up to a bound. 1. Many groups start at once, and answers take
 * longer than an election timeout; 2. each candidate is overtaken by the next, and so is that one; 3. their messages keep answers slow.
 * Whoever wins begins with an entry of its term, so the terms since the last entry count them.
 */
function patience({ state }: Step): number {
  const { term, log } = state.durable;
  const unwon = term - lastTermOf(log) - 1;
  return Math.min(2 ** Math.max(0, unwon), PATIENCE_MAX);
}

/** Of one that has asked whether it could win. */
function armNextAttempt(step: Step): void {
  armElection(step);
  hurryNextAttempt(step, votersOf(configurationOf(step)).length);
}

/**
 * It stands again after so many heartbeats, if it is still in a hurry. Each such attempt counts: one that can't win would
 * overtake for ever the one that can.
 */
export function hurryNextAttempt({ state, out }: Step, turns: number): void {
  if (state.volatile.hurriedTimeouts === 0) return;
  state.volatile.hurriedTimeouts--;
  out.setTimer('election', (turns * state.settings.heartbeatTicks) as Ticks);
}

/** Whoever led has ended: those that stand do so one after the other, a heartbeat apart, until it would be time anyway. */
export function hurryElection(step: Step, turn: number): void {
  const { volatile, settings } = step.state;
  setLeader(step, null, false);
  volatile.isLeaderRecent = false;
  const turnsOfAll = votersOf(configurationOf(step)).length * settings.heartbeatTicks;
  // One when it asks, and one when it is refused.
  volatile.hurriedTimeouts = 2 * Math.floor(settings.electionTimeoutTicks / turnsOfAll);
  step.out.setTimer('election', (turn * settings.heartbeatTicks) as Ticks);
}

/** The leader of this term has been heard. */
export function putOffElection({ state, out }: Step): void {
  state.volatile.isLeaderRecent = true;
  out.setTimer('election', state.settings.electionTimeoutTicks);
}

/** The first half has passed without a word of the leader. */
export function armSecondHalf(step: Step): void {
  step.state.volatile.isLeaderRecent = false;
  step.out.setTimer('election', drawHalf(step));
}

/** Who leads this term, as far as this member knows. */
export function setLeader(step: Step, leader: NodeId | null, isNewTerm: boolean): void {
  const { state, out } = step;
  const { volatile, durable, settings } = state;
  const hasChanged = volatile.leader !== leader;
  if (!hasChanged && (leader === null || !isNewTerm)) return;
  volatile.leader = leader;
  // What was promised to a leader holds until its time is over, in a later term too: see `election.ts`.
  if (leader === null && !settings.checkQuorum) volatile.isLeaderRecent = false;
  if (leader !== null) volatile.hurriedTimeouts = 0;
  out.indicate({ kind: 'leader-changed', leader, term: durable.term });
  endFollowerReads(step);
  if (leader !== null) tellTransfer(step, leader);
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
