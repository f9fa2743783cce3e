/**
 * The messages between members, with the paper's names and fields. The link identifies the sender, so there is no
 * `candidateId` or `leaderId`. `message-check.ts` validates them.
 */
import type { Ticks } from '@troupe/protocol';
import type { Configuration, Entry, LogIndex, Term } from '../log/entry.ts';

/** Any message between members. */
export type RaftMessage =
  | RequestVote
  | RequestVoteReply
  | PreVote
  | PreVoteReply
  | AppendEntries
  | AppendEntriesReply
  | InstallSnapshot
  | InstallSnapshotReply
  | TimeoutNow
  | ReadIndex
  | ReadIndexReply
  | Wake;

/** Asks for a vote. @paper Raft §5.2 */
export interface RequestVote {
  readonly kind: 'request-vote';
  readonly term: Term;
  readonly lastLogIndex: LogIndex;
  readonly lastLogTerm: Term;
  /** The leader requested this election, so leader stickiness does not apply. @paper Ongaro's thesis §4.2.3 */
  readonly isTransfer: boolean;
}

/** Grants or denies a vote. */
export interface RequestVoteReply {
  readonly kind: 'request-vote-reply';
  readonly term: Term;
  readonly voteGranted: boolean;
}

/**
 * Asks whether the receiver would vote for the sender in the next term. It changes no state. @paper Ongaro's thesis
 * §9.6
 */
export interface PreVote {
  readonly kind: 'pre-vote';
  /** The sender's current term, not the one that it would campaign in. */
  readonly term: Term;
  readonly lastLogIndex: LogIndex;
  readonly lastLogTerm: Term;
}

/** Grants or denies a pre-vote. */
export interface PreVoteReply {
  readonly kind: 'pre-vote-reply';
  readonly term: Term;
  /** The term of the request. */
  readonly askedIn: Term;
  readonly voteGranted: boolean;
}

/** Replicates entries. Without entries it is a heartbeat. @paper Raft §5.3 */
export interface AppendEntries {
  readonly kind: 'append-entries';
  readonly term: Term;
  readonly prevLogIndex: LogIndex;
  readonly prevLogTerm: Term;
  readonly entries: readonly Entry[];
  readonly leaderCommit: LogIndex;
  /** The leader's latest heartbeat round. A reply to it proves that the sender still led when it sent the message. */
  readonly round: number;
  /** In a heartbeat: the group is idle, so the follower may stop its election timer. */
  readonly quiesce?: true;
}

/** Acknowledges or rejects an `AppendEntries` message. */
export interface AppendEntriesReply {
  readonly kind: 'append-entries-reply';
  readonly term: Term;
  readonly success: boolean;
  /** The highest index that is durable at the follower and matches the leader's log. 0 in a rejection. */
  readonly matchIndex: LogIndex;
  /** In a rejection, the index that was rejected. The hints give the last position at which the logs may match. */
  readonly prevLogIndex: LogIndex;
  readonly hintIndex: LogIndex;
  readonly hintTerm: Term;
  readonly round: number;
  /**
   * The follower's leader stickiness: how long after this reply it will not help to depose the leader. Leases depend on
   * it. 0 if its leases are off. @paper Ongaro's thesis §6.4.1
   */
  readonly shieldTicks: Ticks;
  /** The follower has stopped its election timer. */
  readonly isQuiescent?: true;
}

/** One chunk of a log snapshot. @paper Raft §7 */
export interface InstallSnapshot {
  readonly kind: 'install-snapshot';
  readonly term: Term;
  readonly lastIncludedIndex: LogIndex;
  readonly lastIncludedTerm: Term;
  readonly time: Ticks;
  readonly phase: number;
  readonly configuration: Configuration;
  /** The size of the whole snapshot. @units bytes */
  readonly size: number;
  readonly offset: number;
  readonly data: Uint8Array;
}

/** Requests the chunk at `offset`. A complete, durable snapshot is acknowledged by an `append-entries-reply`. */
export interface InstallSnapshotReply {
  readonly kind: 'install-snapshot-reply';
  readonly term: Term;
  readonly lastIncludedIndex: LogIndex;
  readonly lastIncludedTerm: Term;
  readonly offset: number;
}

/** Tells the receiver to start an election immediately. @paper Ongaro's thesis §3.10 */
export interface TimeoutNow {
  readonly kind: 'timeout-now';
  readonly term: Term;
}

/** Asks the leader which index a follower must have applied before it answers a read. @paper Ongaro's thesis §6.4 */
export interface ReadIndex {
  readonly kind: 'read-index';
  readonly term: Term;
  /** Identifies the sender's batch of reads. */
  readonly id: number;
  /** The leader may answer from its lease. */
  readonly isLease: boolean;
}

/** Answers a `ReadIndex` message. */
export interface ReadIndexReply {
  readonly kind: 'read-index-reply';
  readonly term: Term;
  readonly id: number;
  readonly readIndex: LogIndex;
}

/** Wakes a quiescent member. The sender's election timer is running, so it needs heartbeats. */
export interface Wake {
  readonly kind: 'wake';
  readonly term: Term;
}
