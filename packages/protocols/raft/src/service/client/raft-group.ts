/**
 * Raft's part of the shared client: its request and reply formats, and leader discovery. A subclass supplies the transport, which
 * is actor refs in production and the simulated network in `npx troupe sim raft`.
 */
import { isTroupeError, type NodeId, type TroupeError } from '@troupe/protocol';
import {
  type Attempt,
  type MemberAnswer,
  Proposer,
  type ProposerOptions,
  Reader,
  ReplicaGroup,
  type SentResult,
  UNRESPONSIVE_MILLISECONDS,
} from '@troupe/replication';
import { isUnsendable, type Outcome as MemberOutcome, type Scheduler } from '@troupe/service-kit';
import type { Configuration, RaftReply, RaftRequest, RaftStatus, ReadConsistency } from '../../index.ts';
import { clientErrors, rejectionError } from './rejections.ts';

/** What the transport knows about one request. */
export type Outcome = MemberOutcome<RaftReply>;

/** The shared client's proposer, for Raft's requests and replies. */
export type RaftProposer = Proposer<RaftRequest, RaftReply>;
/** The shared client's reader, for Raft's requests and replies. */
export type RaftReader = Reader<RaftRequest, RaftReply>;

/** A Raft cluster as one client sees it. */
export abstract class RaftGroup extends ReplicaGroup<RaftRequest, RaftReply> {
  /**
   * Whether to ask the other members while the leader is overdue. A quiescent group replaces its leader only when a client
   * wakes it, and the report of a new leader may be lost between processes.
   */
  probesSlowLeader = false;
  /** The configuration in the last answer to `findLeader`. */
  protected probedConfiguration: Configuration | undefined = undefined;
  /** Members with an unanswered status request from `findLeader`. */
  private readonly probed = new Set<NodeId>();

  constructor(scheduler: Scheduler) {
    super(scheduler, clientErrors);
  }

  /** Delivers a request. Calls `done` once, never synchronously, and at the latest after `timeout` milliseconds. */
  protected abstract transmit(
    to: NodeId,
    request: RaftRequest,
    timeout: number,
    done: (outcome: Outcome) => void,
  ): void;

  send(to: NodeId, request: RaftRequest, timeout: number, done: (attempt: Attempt<RaftReply>) => void): void {
    this.transmit(to, request, timeout, (outcome) => {
      const attempt = attemptOf(outcome, to);
      if (attempt.kind === 'answered') this.machineFailure = undefined;
      else if (attempt.kind === 'failed' && isApplyFailure(attempt.error)) this.machineFailure = attempt.error;
      else if (attempt.kind === 'failed' && isTroupeError(attempt.cause, 'TROUPE_STATE_DIFFERS'))
        this.machineFailure = attempt.cause;
      done(attempt);
    });
  }

  /** Asks all members concurrently, so that one that hangs does not delay the answer. */
  findLeader(): void {
    for (const id of this.ids) {
      if (this.probed.has(id)) continue;
      this.probed.add(id);
      this.transmit(id, { kind: 'status' }, UNRESPONSIVE_MILLISECONDS, (outcome) => {
        this.probed.delete(id);
        if (outcome.kind === 'replied' && outcome.reply.kind === 'status') this.onStatus(id, outcome.reply.status);
      });
    }
  }

  override onSlowLeader(): void {
    if (this.probesSlowLeader) this.findLeader();
  }

  /** Makes a quiescent member check its leader, or its followers. */
  wake(id: NodeId): void {
    this.transmit(id, { kind: 'wake' }, UNRESPONSIVE_MILLISECONDS, () => {});
  }

  /** Creates a proposer with its own session. */
  proposer(options: ProposerOptions): RaftProposer {
    const requestOf = (commands: Extract<RaftRequest, { kind: 'propose' }>['commands']): RaftRequest => ({
      kind: 'propose',
      commands,
    });
    return new Proposer(this, { definedBy: 'defineRaft', requestOf, resultsIn }, options);
  }

  /** Creates a reader for one consistency level. */
  reader(consistency: ReadConsistency, isOrdered?: boolean): RaftReader {
    const requestOf = (queries: readonly unknown[]): RaftRequest => ({ kind: 'read', queries, consistency });
    return new Reader(this, { isForAnyMember: consistency === 'stale', isOrdered, requestOf, answersIn });
  }

  private onStatus(id: NodeId, { leader, term, diskFailure, configuration, isQuiescent }: RaftStatus): void {
    this.probedConfiguration = configuration;
    if (isQuiescent === true) this.wake(id);
    this.reportLeader(leader, term);
    if (leader !== null) return;
    const { voters } = configuration;
    const unknown = voters.filter((voter) => !this.has(voter));
    if (diskFailure !== null) this.whyNoLeader = { reason: 'disk-failed', detail: `${id}: ${diskFailure}` };
    else if (2 * unknown.length >= voters.length && voters.length > 0)
      this.whyNoLeader = {
        reason: 'not-leader',
        detail: `a majority of the voters ${voters.join(', ')} must run, but this handle knows nothing of ${unknown.join(', ')}`,
      };
  }
}

function attemptOf(outcome: Outcome, from: NodeId): Attempt<RaftReply> {
  if (outcome.kind !== 'replied') {
    const { error } = outcome;
    if (isUnsendable(error)) return { kind: 'unsendable', error };
    // A member that crashed in `apply` loses its open asks, with the crash as their cause.
    const cause = error instanceof Error ? error.cause : undefined;
    const final = isApplyFailure(cause) ? cause : undefined;
    return { kind: 'failed', cause: error, mayBeDone: outcome.kind === 'unknown', leader: null, error: final };
  }
  const { reply } = outcome;
  if (reply.kind === 'refused')
    return { kind: 'failed', cause: reply, mayBeDone: false, leader: reply.leader, error: rejectionError(reply, from) };
  if (reply.kind === 'outcome-unknown') return { kind: 'failed', cause: reply, mayBeDone: true, leader: reply.leader };
  return { kind: 'answered', reply };
}

const isApplyFailure = (error: unknown): error is TroupeError => isTroupeError(error, 'TROUPE_RAFT_APPLY_FAILED');

function resultsIn(reply: RaftReply): readonly SentResult[] {
  if (reply.kind === 'committed') return reply.results as readonly SentResult[];
  throw new TypeError(`A member answered a proposal with '${reply.kind}'.`);
}

function answersIn(reply: RaftReply): readonly MemberAnswer<unknown>[] {
  if (reply.kind === 'read') return reply.answers as readonly MemberAnswer<unknown>[];
  throw new TypeError(`A member answered a read with '${reply.kind}'.`);
}
