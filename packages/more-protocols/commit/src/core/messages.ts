/** The messages, durable records, requests and replies of two-phase commit. */

import type { Answered } from '@troupe/protocol';

/** A participant's vote. `'yes'` promises that it can commit. */
export type Vote = 'yes' | 'no';
/** The outcome of a transaction. */
export type Decision = 'commit' | 'abort';

/** A message between the nodes of a transaction. */
export type CommitMessage =
  /** The coordinator asks for a vote. */
  | { readonly kind: 'prepare' }
  /** A participant's vote, sent only after it is durable. */
  | { readonly kind: 'vote'; readonly vote: Vote }
  /** The outcome, sent only after it is durable. Any node that knows it also sends it in reply to `inquire`. */
  | { readonly kind: 'decision'; readonly decision: Decision }
  /** An in-doubt participant asks another node for the outcome. */
  | { readonly kind: 'inquire' };

/** A record that a node persists. */
export type CommitRecord =
  { readonly kind: 'vote'; readonly vote: Vote } | { readonly kind: 'decision'; readonly decision: Decision };

/** The state that survives a crash. */
export interface CommitDurable {
  vote: Vote | undefined;
  decision: Decision | undefined;
}

/** A request from the application to its local node. */
export type CommitRequest =
  /** Starts the transaction on the coordinator. The reply carries the outcome. */
  | Answered<{ readonly kind: 'begin' }, OutcomeReply | RejectedReply>
  /** Casts a participant's vote. It can be cast once, before or after the `prepare` indication. */
  | Answered<{ readonly kind: 'vote'; readonly vote: Vote }, VotedReply | RejectedReply>;

/** The reply to a `CommitRequest`. */
export type CommitReply = OutcomeReply | VotedReply | RejectedReply;
/** The transaction's outcome, which is durable. */
export interface OutcomeReply {
  readonly kind: 'outcome';
  readonly decision: Decision;
}
/** Confirms that the vote is durable. The node can no longer change it. */
export interface VotedReply {
  readonly kind: 'voted';
  readonly vote: Vote;
}
/** The request was rejected, and had no effect. */
export interface RejectedReply {
  readonly kind: 'refused';
  readonly reason: RefusalReason;
}

/** The reason that a request was rejected. */
export type RefusalReason =
  | 'begin is for the coordinator'
  | 'vote is for participants'
  | 'it has voted already'
  | 'it is decided already'
  | 'too many wait for the outcome';

/** A notification from a node to the application. */
export type CommitIndication =
  /** The coordinator is waiting for this node's vote. Respond with a `vote` request. */
  | { readonly kind: 'prepare' }
  /** The outcome, which is durable and the same on every node. */
  | { readonly kind: 'decided'; readonly decision: Decision };

/** Validates an untrusted message from a peer. */
export function isCommitMessage(value: CommitMessage): boolean {
  if (typeof value !== 'object' || value === null) return false;
  switch (value.kind) {
    case 'prepare':
    case 'inquire':
      return true;
    case 'vote':
      return value.vote === 'yes' || value.vote === 'no';
    case 'decision':
      return value.decision === 'commit' || value.decision === 'abort';
    default:
      return false;
  }
}
