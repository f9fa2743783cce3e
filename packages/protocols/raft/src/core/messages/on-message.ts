/**
 * Validates each message's shape, sender and term, then dispatches it by kind.
 *
 * Requests are accepted from any node, because the configuration that makes it a member may not have arrived yet
 * (Ongaro's thesis §4.1). Replies are accepted only from nodes that were asked.
 */
import { type NodeId, unreachable } from '@troupe/protocol';
import { onPreVote, onPreVoteReply, onRequestVote, onRequestVoteReply, onTimeoutNow } from '../election/election.ts';
import { becomeFollower } from '../election/roles.ts';
import { noteIfLate } from '../election/slow-links.ts';
import { overtakeSnapshot } from '../log/compaction.ts';
import type { Term } from '../log/entry.ts';
import { onInstallSnapshot, onInstallSnapshotReply } from '../log/snapshot-transfer.ts';
import { configurationChanged } from '../membership/configuration-change.ts';
import { configurationOf, isMember } from '../membership/member-roles.ts';
import { advanceTo } from '../replication/advance-commit.ts';
import { acceptLeader, acknowledge, onAppendEntries, reject } from '../replication/follower.ts';
import { beginTerm, onAppendEntriesReply } from '../replication/leader.ts';
import type { Progress } from '../replication/progress.ts';
import { wakeForMessage } from '../replication/quiescence.ts';
import { peerOf, sendHeartbeat } from '../replication/replication.ts';
import { answerConfirmed, onReadIndex, onReadIndexReply } from '../requests/reads.ts';
import type { RaftRole } from '../requests/requests.ts';
import type { Leadership, Step } from '../state.ts';
import { sendWhenDurable } from '../storage/persistence.ts';
import { isRaftMessage } from './message-check.ts';
import type { AppendEntries, InstallSnapshot, RaftMessage } from './messages.ts';

/**
 * The most that one message can raise a member's term. Terms are bounded and never decrease, so adopting a made-up term could
 * prevent all future elections.
 */
export const TERM_STEP_MAX: number = 2 ** 32;

export function onMessage(step: Step, from: NodeId, message: RaftMessage): void {
  const { state, out, rules } = step;
  const { durable, volatile, settings } = state;
  if (!isRaftMessage(message)) return out.ignore('a malformed message');
  if (from === settings.self) return out.ignore('a message of its own');
  if (!volatile.disk.isIdentified) return out.ignore('a message before the store has its identity');
  if (isAnswer(message) && !isAsked(step, from)) return out.ignore('an answer of a stranger');
  if (message.kind === 'wake' && !isAsked(step, from)) return out.ignore('a wake-up by a stranger');
  if (settings.quiesceTicks) wakeForMessage(step, from, message);
  if (message.term > durable.term + TERM_STEP_MAX) return onDistantTerm(step, message);
  if (message.kind === 'append-entries') noteIfLate(step, message);
  if (message.term > durable.term) {
    if (!enterLaterTerm(step, from, message)) return;
  } else if (message.kind !== 'pre-vote-reply' && rules.isStale(message.term, durable.term)) {
    // A pre-vote may be granted by a member in an older term, so its reply is checked against the term of the request.
    return onLowerTerm(step, from, message);
  }
  dispatch(step, from, message);
}

/**
 * Drops a message whose term is implausibly far ahead. Another member may really be in that term, after several made-up terms
 * that each were close enough. If the message comes from a leader or answers this member's request, this member therefore moves
 * one step towards it. Otherwise the two would ignore each other forever.
 */
function onDistantTerm(step: Step, { kind }: RaftMessage): void {
  const { durable, volatile } = step.state;
  step.out.ignore('a term that no election has led to');
  const isFromLeader = kind === 'append-entries' || kind === 'install-snapshot';
  if (isFromLeader || kind === AWAITED_REPLY[volatile.role])
    becomeFollower(step, (durable.term + TERM_STEP_MAX) as Term, null);
}

const AWAITED_REPLY: { readonly [R in RaftRole]?: RaftMessage['kind'] } = {
  leader: 'append-entries-reply',
  candidate: 'request-vote-reply',
  'pre-candidate': 'pre-vote-reply',
};

/** Handles a message from a later term. Returns false if the message must be dropped. @paper Raft §5.1 */
function enterLaterTerm(step: Step, from: NodeId, message: RaftMessage): boolean {
  const { state, out, rules } = step;
  const { volatile } = state;
  switch (message.kind) {
    case 'pre-vote':
      // A pre-vote starts no term, for the sender or the receiver.
      return true;
    case 'request-vote':
      if (rules.isShielded(state, message)) {
        out.ignore('a candidate, while the leader lives');
        return false;
      }
      becomeFollower(step, message.term, null);
      // Either no stickiness was promised, or the leader itself requested this election.
      volatile.isLeaderRecent = false;
      return true;
    case 'append-entries':
    case 'install-snapshot':
      becomeFollower(step, message.term, from);
      return true;
    case 'pre-vote-reply': {
      const wasAsking = volatile.role === 'pre-candidate';
      becomeFollower(step, message.term, null);
      // Retry soon in the new term. Otherwise a member that cannot win and skips pre-votes could raise the term once
      // per election timeout, and the only electable member would always be rejected for its stale term.
      if (wasAsking) out.setTimer('election', state.settings.heartbeatTicks);
      return true;
    }
    default:
      becomeFollower(step, message.term, null);
      return true;
  }
}

/**
 * Answers a request from an older term with the current term. Suppose n3 is partitioned, campaigns repeatedly and
 * returns with a high term. Stickiness makes n2 ignore it, and n3 ignores the leader n1. Only when n1 learns of the
 * term does a new election bring n3 back.
 */
function onLowerTerm(step: Step, from: NodeId, message: RaftMessage): void {
  const { state, out, rules } = step;
  switch (message.kind) {
    case 'append-entries':
      if (rules.answersLowerTerm(message.kind)) reject(step, from, message);
      return;
    case 'install-snapshot':
      if (rules.answersLowerTerm(message.kind))
        reject(step, from, { prevLogIndex: message.lastIncludedIndex, prevLogTerm: message.lastIncludedTerm });
      return;
    case 'pre-vote':
      return onPreVote(step, from, message);
    case 'request-vote':
      if (!rules.answersLowerTerm(message.kind)) return;
      return sendWhenDurable(step, from, { kind: 'request-vote-reply', term: state.durable.term, voteGranted: false });
    default:
      return out.ignore('a message of a term that is over');
  }
}

function dispatch(step: Step, from: NodeId, message: RaftMessage): void {
  switch (message.kind) {
    case 'request-vote':
      return onRequestVote(step, from, message);
    case 'request-vote-reply':
      return onRequestVoteReply(step, from, message, beginTerm);
    case 'pre-vote':
      return onPreVote(step, from, message);
    case 'pre-vote-reply':
      return onPreVoteReply(step, from, message, beginTerm);
    case 'append-entries':
      return acceptLeader(step, from) ? follow(step, from, message) : undefined;
    case 'append-entries-reply':
      return withPeer(step, from, (leadership, peer) => onAppendEntriesReply(step, leadership, peer, message));
    case 'install-snapshot':
      return acceptLeader(step, from) ? receive(step, from, message) : undefined;
    case 'install-snapshot-reply':
      return withPeer(step, from, (_leadership, peer) => onInstallSnapshotReply(step, peer, message));
    case 'timeout-now':
      return onTimeoutNow(step, from, beginTerm);
    case 'read-index':
      return onReadIndex(step, from, message);
    case 'read-index-reply':
      return advanceTo(step, onReadIndexReply(step, from, message));
    case 'wake':
      if (step.state.leadership !== null) withPeer(step, from, (_leadership, peer) => sendHeartbeat(step, peer));
      return;
    default:
      return unreachable(message);
  }
}

function follow(step: Step, from: NodeId, message: AppendEntries): void {
  const { committed, hasNewConfiguration } = onAppendEntries(step, from, message);
  if (hasNewConfiguration) configurationChanged(step);
  advanceTo(step, committed);
}

function receive(step: Step, from: NodeId, message: InstallSnapshot): void {
  const { volatile } = step.state;
  const { lastIncludedIndex } = message;
  const outcome = onInstallSnapshot(step, from, message);
  if (outcome === 'installed') {
    overtakeSnapshot(step, lastIncludedIndex);
    configurationChanged(step);
    answerConfirmed(step);
  } else if (outcome === 'present') {
    // The snapshot's entries are committed, and this log already has them.
    if (lastIncludedIndex > volatile.matchedIndex) volatile.matchedIndex = lastIncludedIndex;
    advanceTo(step, lastIncludedIndex);
    acknowledge(step, from);
  }
}

function withPeer(step: Step, from: NodeId, then: (leadership: Leadership, peer: Progress) => void): void {
  const { leadership } = step.state;
  const peer = leadership === null ? undefined : peerOf(leadership, from);
  if (leadership === null || peer === undefined) return step.out.ignore('an answer that nobody waits for');
  peer.isActive = true;
  then(leadership, peer);
}

function isAnswer({ kind }: RaftMessage): boolean {
  return (
    kind === 'append-entries-reply' ||
    kind === 'install-snapshot-reply' ||
    kind === 'request-vote-reply' ||
    kind === 'pre-vote-reply'
  );
}

function isAsked(step: Step, from: NodeId): boolean {
  const { leadership } = step.state;
  return isMember(configurationOf(step), from) || (leadership !== null && peerOf(leadership, from) !== undefined);
}
