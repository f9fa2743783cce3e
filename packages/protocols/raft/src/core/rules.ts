/**
 * The decisions that Raft's safety and progress depend on, one small function each. Handlers call them through this table so that a
 * test can replace one with a wrong version and confirm that a checker notices. Nothing else may replace them.
 */
import type { NodeId, Ticks } from '@troupe/protocol';
import type { Entry, LogIndex, Term } from './log/entry.ts';
import { type Log, lastIndexOf, lastTermOf, termAt } from './log/log.ts';
import {
  type ConfigurationAt,
  type Configurations,
  configurationsTruncated,
  latestOf,
} from './membership/configurations.ts';
import type { RaftMessage, RequestVote } from './messages/messages.ts';
import type { Progress } from './replication/progress.ts';
import type { Lease, RaftState } from './state.ts';
import { type Disk, logTruncated } from './storage/disk.ts';

/** The decisions of a Raft member that a test can replace with a known mistake. */
export interface Rules {
  /** Whether the candidate's log is at least as up to date as this member's. @paper Raft §5.4.1 */
  isUpToDate(log: Log, lastLogIndex: LogIndex, lastLogTerm: Term): boolean;
  /** A member votes once per term. @paper Raft §5.2 */
  mayVoteFor(vote: NodeId | null, candidate: NodeId): boolean;
  /**
   * Leader stickiness: a member does not help to depose a leader that it has recently heard from, or may have heard
   * from before a restart. Leases and undisrupted elections depend on it. @paper Ongaro's thesis §4.2.3, §6.4.1
   */
  isShielded(state: RaftState, message: RequestVote): boolean;
  /**
   * Whether a request from an older term is answered with the current term. Otherwise a member whose term is ahead of a
   * sticky leader could never rejoin. @paper Raft §5.1
   */
  answersLowerTerm(kind: 'append-entries' | 'install-snapshot' | 'request-vote' | 'pre-vote'): boolean;
  /** Whether a reply belongs to an earlier term and must be ignored. @paper Raft §5.1 */
  isStale(messageTerm: Term, currentTerm: Term): boolean;
  /**
   * The write that must be durable before a message that depends on the term or vote is sent. @paper Raft §5.1, figure
   * 2
   */
  promiseWaitsFor(disk: Disk): 'hard-state' | undefined;
  /** Only an entry of the leader's own term is committed by counting replicas. @paper Raft §5.4.2, figure 8 */
  mayCommit(termThere: Term | undefined, currentTerm: Term): boolean;
  /** The index up to which the leader counts itself towards a quorum. @paper Ongaro's thesis §10.2.1 */
  ownMatchIndex(log: Log, disk: Disk): LogIndex;
  /**
   * How many of the entries are already in the log. The log is truncated only at a conflicting entry. @paper Raft §5.3
   */
  entriesPresent(log: Log, prevLogIndex: LogIndex, entries: readonly Entry[]): number;
  /** Updates what is known to be durable after the log was truncated. */
  logTruncated(disk: Disk, from: LogIndex): void;
  /** @paper Raft §6: the latest in the log, committed or not */
  configurationInForce(configurations: Configurations, commitIndex: LogIndex): ConfigurationAt;
  /** @paper Raft §6: truncating a configuration's entry reverts the configuration */
  configurationsTruncated(configurations: Configurations, from: LogIndex): boolean;
  /**
   * A new leader must first commit an entry of its own, because an earlier leader may have left an unfinished change.
   */
  mayChangeMembership(termOfCommitted: Term | undefined, currentTerm: Term): boolean;
  /**
   * A new leader knows the commit index only after it has committed an entry of its own. @paper Raft §8; Ongaro's
   * thesis §6.4
   */
  mayServeReads(termOfCommitted: Term | undefined, currentTerm: Term): boolean;
  /** @paper Ongaro's thesis §6.4.1 */
  holdsLease(lease: Lease, leaseTicks: Ticks, now: Ticks): boolean;
  /** Installing a log snapshot must never move the member backwards. @paper Raft §7 */
  mayInstall(lastIncludedIndex: LogIndex, commitIndex: LogIndex): boolean;
  /** Whether compaction keeps the entries that a peer needs after its log snapshot. Otherwise it may never catch up. */
  retainsEntriesFor(peer: Progress): boolean;
  /** Whether a peer needs nothing more from the leader, so that the group may quiesce. */
  isCaughtUp(peer: Progress, commitIndex: LogIndex): boolean;
  /** Whether the leader may stop its heartbeats. A member that missed the last commit would never learn of it. */
  haveAllQuiesced(peers: readonly Progress[]): boolean;
  /** Whether a message wakes a quiescent follower. Its stickiness would otherwise block every election. */
  wakes(kind: RaftMessage['kind']): boolean;
}

/** The correct decisions. */
export const RULES: Rules = {
  isUpToDate(log, lastLogIndex, lastLogTerm) {
    const own = lastTermOf(log);
    return lastLogTerm > own || (lastLogTerm === own && lastLogIndex >= lastIndexOf(log));
  },
  mayVoteFor: (vote, candidate) => vote === null || vote === candidate,
  isShielded({ settings, volatile }, { isTransfer }) {
    if (!settings.checkQuorum || isTransfer) return false;
    return volatile.isLeaderRecent || volatile.role === 'leader';
  },
  answersLowerTerm: () => true,
  isStale: (messageTerm, currentTerm) => messageTerm < currentTerm,
  promiseWaitsFor: ({ isHardStateDurable }) => (isHardStateDurable ? undefined : 'hard-state'),
  mayCommit: (termThere, currentTerm) => termThere === currentTerm,
  ownMatchIndex: (_log, { durableIndex }) => durableIndex,
  entriesPresent(log, prevLogIndex, entries) {
    let present = 0;
    for (const { term } of entries) {
      if (termAt(log, (prevLogIndex + present + 1) as LogIndex) !== term) break;
      present++;
    }
    return present;
  },
  logTruncated,
  configurationInForce: (configurations) => latestOf(configurations),
  configurationsTruncated,
  mayChangeMembership: (termOfCommitted, currentTerm) => termOfCommitted === currentTerm,
  mayServeReads: (termOfCommitted, currentTerm) => termOfCommitted === currentTerm,
  holdsLease: ({ startedAt, isVoid }, leaseTicks, now) => startedAt !== null && !isVoid && now < startedAt + leaseTicks,
  mayInstall: (lastIncludedIndex, commitIndex) => lastIncludedIndex > commitIndex,
  retainsEntriesFor: ({ isCatchingUp, isActive, wasActive }) => isCatchingUp === true && (isActive || wasActive),
  isCaughtUp: ({ state, matchIndex, isDeparting }, commitIndex) =>
    state === 'replicate' && matchIndex === commitIndex && !isDeparting,
  haveAllQuiesced: (peers) => peers.every(({ isQuiescent }) => isQuiescent === true),
  wakes: () => true,
};
