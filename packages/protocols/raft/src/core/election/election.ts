/** Elections: campaigning, voting and counting votes. @paper Raft §5.2, §5.4.1; Ongaro's thesis §9.6 */
import { assert, type NodeId } from '@troupe/protocol';
import { jointVoteResult } from '@troupe/quorum';
import type { LogIndex, Term } from '../log/entry.ts';
import { lastIndexOf, lastTermOf } from '../log/log.ts';
import { configurationOf, isBlind, mayBeNeeded } from '../membership/member-roles.ts';
import { votersOf } from '../membership/membership.ts';
import type { PreVote, PreVoteReply, RaftMessage, RequestVote, RequestVoteReply } from '../messages/messages.ts';
import { wakeVoters } from '../replication/quiescence.ts';
import { giveUpTransfer } from '../requests/pending.ts';
import { RULES } from '../rules.ts';
import type { RaftState, Step } from '../state.ts';
import { sendWhenDurable, writeHardState } from '../storage/persistence.ts';
import {
  armElection,
  armSecondHalf,
  becomeCandidate,
  becomeFollower,
  becomePreCandidate,
  hurryElection,
  hurryNextAttempt,
  setLeader,
} from './roles.ts';

/** Called when the member wins an election. */
export type Won = (step: Step) => void;

export function onElectionTimeout(step: Step, won: Won): void {
  const { state } = step;
  const { volatile, settings } = state;
  if (volatile.role === 'leader') return;
  if (volatile.isLeaderRecent) return armSecondHalf(step);
  giveUpTransfer(step);
  if (mayCampaign(step)) return campaign(step, settings.preVote, won);
  if (volatile.role === 'follower') armElection(step);
  setLeader(step, null, false);
  wakeVoters(step);
}

/**
 * Starts an early election because the leader is reported to have stopped. Voters campaign in id order, one heartbeat
 * apart, to avoid a split vote. They retry, because the electable voter may have asked before the others got the
 * report. With leases on, the report is ignored: it may concern an earlier incarnation of a member that leads again.
 */
export function onMemberEnded(step: Step, member: NodeId): void {
  const { volatile, settings } = step.state;
  const isFollower = volatile.role === 'follower' || volatile.role === 'learner';
  // A member that has just restarted keeps any stickiness that it may have promised to an unknown leader.
  const mayHaveLed = volatile.leader === member || (volatile.leader === null && volatile.isLeaderRecent);
  if (!isFollower || !mayHaveLed || settings.leaseTicks !== null) return;
  hurryElection(step, votersBefore(step).filter((voter) => voter !== member).length);
}

/** The leader transfers leadership to this member. @paper Ongaro's thesis §3.10 */
export function onTimeoutNow(step: Step, from: NodeId, won: Won): void {
  const { state, out } = step;
  const { role, leader } = state.volatile;
  if (leader !== from && leader !== null) return out.ignore('a timeout-now of one that does not lead');
  if (role !== 'follower' || !mayCampaign(step))
    return out.ignore('a timeout-now to one that can not stand for election');
  becomeCandidate(step, true);
  askForVotes(step);
  tally(step, won);
}

export function onPreVote(step: Step, from: NodeId, message: PreVote): void {
  const { state, rules } = step;
  const { durable, volatile } = state;
  const isBehind = message.term < durable.term;
  if (isBehind && !rules.answersLowerTerm('pre-vote')) return;
  const voteGranted = !isBehind && volatile.role !== 'leader' && !volatile.isLeaderRecent && isUpToDate(step, message);
  sendWhenDurable(step, from, { kind: 'pre-vote-reply', term: durable.term, askedIn: message.term, voteGranted });
}

/**
 * Stickiness also applies within the candidate's own term. 1. n1 leads term 1, n3 campaigns in term 2, and a reply from
 * n3 moves n2 to term 2. 2. n2 has promised n1 an election timeout of stickiness. 3. If n2 voted now, n3 would lead
 * while n1 still served lease reads.
 */
export function onRequestVote(step: Step, from: NodeId, message: RequestVote): void {
  const { state, rules } = step;
  const { durable, volatile, settings } = state;
  const hasVoted = durable.vote === from;
  const voteGranted =
    rules.mayVoteFor(durable.vote, from) &&
    isUpToDate(step, message) &&
    (hasVoted || !rules.isShielded(state, message));
  if (voteGranted) {
    if (volatile.role === 'pre-candidate') becomeFollower(step, durable.term, null);
    if (!hasVoted) {
      const { term, vote } = durable;
      if (rules.mayVoteFor === RULES.mayVoteFor) assert(vote === null, 'one vote in a term', { term, vote, from });
      durable.vote = from;
      writeHardState(step);
    }
    if (!settings.checkQuorum || !volatile.isLeaderRecent) armElection(step);
  }
  sendWhenDurable(step, from, { kind: 'request-vote-reply', term: durable.term, voteGranted });
}

export function onPreVoteReply(step: Step, from: NodeId, { askedIn, voteGranted }: PreVoteReply, won: Won): void {
  const { state, out, rules } = step;
  const isWaitedFor = state.volatile.role === 'pre-candidate' && !rules.isStale(askedIn, state.durable.term);
  if (!isWaitedFor) return out.ignore('a pre-vote that nobody waits for');
  count(step, from, voteGranted);
  tally(step, won);
}

export function onRequestVoteReply(step: Step, from: NodeId, { voteGranted }: RequestVoteReply, won: Won): void {
  const { state, out } = step;
  if (state.volatile.role !== 'candidate') return out.ignore('a vote that nobody waits for');
  count(step, from, voteGranted);
  tally(step, won);
  // If a delay makes two voters campaign together after the leader has stopped, they reject each other. They then take
  // turns again, starting one heartbeat from now, by which time any winner has announced itself.
  if (!voteGranted) hurryNextAttempt(step, 1 + votersBefore(step).length);
}

/** Counts the candidate's own vote once it is durable. */
export function onHardStateDurable(step: Step, won: Won): void {
  const { volatile, settings } = step.state;
  if (volatile.role !== 'candidate' || !volatile.disk.isHardStateDurable) return;
  count(step, settings.self, true);
  tally(step, won);
}

/**
 * Whether the candidate's log has everything that this member has, and everything that an earlier member of this name
 * may have had.
 */
function isUpToDate({ state, rules }: Step, { lastLogIndex, lastLogTerm }: PreVote | RequestVote): boolean {
  return hasFormer(state, lastLogIndex, lastLogTerm) && rules.isUpToDate(state.durable.log, lastLogIndex, lastLogTerm);
}

/**
 * Whether a log has everything that was committed when this member joined. 1. n1 and n2 commit an entry, and n2 loses
 * its disk. 2. n2 rejoins while n1 is away. 3. Without this check, n2 could elect n3, which lacks the entry, or be
 * elected by n3 with an equally short log.
 */
function hasFormer({ joinedAfter }: RaftState, lastLogIndex: LogIndex, lastLogTerm: Term): boolean {
  return (
    joinedAfter === undefined ||
    lastLogTerm > joinedAfter.term ||
    (lastLogTerm === joinedAfter.term && lastLogIndex >= joinedAfter.index)
  );
}

/** The voters that campaign before this member. */
function votersBefore(step: Step): NodeId[] {
  return votersOf(configurationOf(step)).filter((voter) => voter < step.state.settings.self);
}

function mayCampaign(step: Step): boolean {
  const { state } = step;
  const { disk } = state.volatile;
  const { log } = state.durable;
  const isWhole = !isBlind(step) && hasFormer(state, lastIndexOf(log), lastTermOf(log));
  return mayBeNeeded(step) && isWhole && disk.isIdentified && disk.failure === null;
}

function campaign(step: Step, asksFirst: boolean, won: Won): void {
  if (asksFirst) becomePreCandidate(step);
  else becomeCandidate(step, false);
  askForVotes(step);
  tally(step, won);
}

function askForVotes(step: Step): void {
  const { state } = step;
  const { durable, volatile, settings, candidacy } = state;
  const { term, log } = durable;
  const lastLogIndex = lastIndexOf(log);
  const lastLogTerm = lastTermOf(log);
  const message: RaftMessage =
    volatile.role === 'pre-candidate'
      ? { kind: 'pre-vote', term, lastLogIndex, lastLogTerm }
      : { kind: 'request-vote', term, lastLogIndex, lastLogTerm, isTransfer: candidacy?.isTransfer === true };
  for (const voter of votersOf(configurationOf(step)))
    if (voter !== settings.self) sendWhenDurable(step, voter, message);
}

/** Only the first reply of each voter counts. */
function count({ state }: Step, from: NodeId, voteGranted: boolean): void {
  const votes = state.candidacy?.votes;
  if (votes?.has(from) === false) votes.set(from, voteGranted);
}

function tally(step: Step, won: Won): void {
  const { state } = step;
  const { volatile, durable, candidacy } = state;
  if (candidacy === null) return;
  const { voters, outgoing } = configurationOf(step);
  const result = jointVoteResult(voters, outgoing, (node) => candidacy.votes.get(node));
  if (result === 'lost') becomeFollower(step, durable.term, null);
  if (result !== 'won') return;
  if (volatile.role === 'candidate') won(step);
  else campaign(step, false, won);
}
