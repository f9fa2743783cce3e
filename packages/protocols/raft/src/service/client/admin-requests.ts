/**
 * Sends unbatched requests, either to one member or to the leader, such as membership changes and leadership transfers.
 */
import type { NodeId } from '@troupe/protocol';
import { UNRESPONSIVE_MILLISECONDS } from '@troupe/replication';
import { type Cancel, type RequestOptions, TIMEOUT_DEFAULT, unwrapRejection } from '@troupe/service-kit';
import { CallRecord } from '@troupe/service-kit/internal';
import type { RaftReply, RaftRequest } from '../../index.ts';
import { raftError } from '../errors.ts';
import type { Members } from './members.ts';
import type { Outcome } from './raft-group.ts';
import { clientErrors, finalRejectionError, type Rejection, rejectionError } from './rejections.ts';

/** The pause stays short, so that a request finds a new leader soon after its election. */
const PAUSE = { min: 10, max: 10 } as const;
/** A briefly busy thread can miss one election timeout, so a transfer is retried. Commands wait during each attempt. */
const TRANSFERS_MAX = 3;
/** Long enough to serve the commands that have waited. */
const BETWEEN_TRANSFERS_MILLISECONDS = 100;

export interface LeaderRequestOptions extends RequestOptions {
  /** Resends the request even if it may have taken effect. */
  readonly repeats?: boolean;
}

/** The member has not answered, and another now leads. */
interface Replaced {
  readonly kind: 'replaced';
  readonly by: NodeId;
}

class LeaderCall extends CallRecord {
  readonly request: RaftRequest;
  readonly repeats: boolean;
  /** How many leadership transfers have timed out. */
  transfers = 0;

  constructor(request: RaftRequest, { timeout = TIMEOUT_DEFAULT, signal, repeats = false }: LeaderRequestOptions) {
    super(timeout, signal, true);
    this.request = request;
    this.repeats = repeats;
  }
}

export class AdminRequests {
  private readonly members: Members;

  constructor(members: Members) {
    this.members = members;
  }

  /**
   * Asks one member. A read is retried while there is no leader.
   *
   * @param retryFor how long to retry. @units milliseconds
   * @throws (rejects) TROUPE_RAFT_CLOSED, TROUPE_RAFT_MEMBER_UNKNOWN, and the error of the ask
   */
  async one(
    id: NodeId,
    request: RaftRequest,
    { timeout = TIMEOUT_DEFAULT, signal }: RequestOptions,
    retryFor = timeout,
  ): Promise<RaftReply> {
    const begin = this.members.now();
    const call = new CallRecord(timeout, signal, false).start(begin);
    for (let left = timeout; ; left = call.timeLeft(this.members.now())) {
      this.members.mustBeOpen();
      this.members.ref(id);
      if (call.isCancelled) throw clientErrors.cancelled(signal);
      const outcome = await this.members.askWhileOpen(id, request, left, signal);
      if (outcome.kind !== 'replied') throw outcome.error;
      const { reply } = outcome;
      if (reply.kind !== 'refused') return reply;
      const mayGoAgain = request.kind === 'read' && reply.reason === 'not-leader';
      if (!mayGoAgain || this.members.now() + PAUSE.min >= begin + retryFor) throw finalRejectionError(reply, id);
      await this.pause(call);
    }
  }

  /** Asks the known leader. The request is resent only if it had no effect, or if `repeats` is set. */
  async leader(request: RaftRequest, options: LeaderRequestOptions): Promise<RaftReply> {
    const { members } = this;
    const call = new LeaderCall(request, options).start(members.now());
    for (let left = call.timeout; left > 0; left = call.timeLeft(members.now())) {
      members.mustBeOpen();
      if (call.isCancelled) throw cancelled(call);
      if (members.leader === null) members.findLeader();
      else {
        const reply = await this.attempt(call, members.leader, left);
        if (reply !== undefined) return reply;
      }
      await this.pause(call);
    }
    throw call.mayHaveEffect ? unsure(request, call.last) : clientErrors.timedOut(members.whyNoLeader ?? call.last);
  }

  /** Returns undefined if the request should be sent again. */
  private async attempt(call: LeaderCall, to: NodeId, timeout: number): Promise<RaftReply | undefined> {
    const { members } = this;
    const { request, signal } = call;
    call.beginAttempt();
    const outcome = await this.unlessReplaced(to, () => members.askWhileOpen(to, request, timeout, signal));
    // Any successor was acceptable. Confirm that the new leader leads, instead of asking it to hand over again.
    if (outcome.kind === 'replaced' && request.kind === 'transfer-leadership' && request.to === null) {
      const confirming = {
        ...(signal && { signal }),
        timeout: Math.max(1, call.timeLeft(members.now())),
        repeats: true,
      };
      return await this.leader({ ...request, to: outcome.by }, confirming);
    }
    let leader: NodeId | null = null;
    if (outcome.kind !== 'replied') {
      call.last = outcome.kind === 'replaced' ? outcome : outcome.error;
      call.endAttempt(outcome.kind !== 'unreached');
    } else if (isSuccess(request, outcome.reply)) return outcome.reply;
    else leader = await this.onFailureReply(call, to, outcome.reply);
    if (call.mayHaveEffect && !call.repeats) throw unsure(request, call.last);
    members.reportFailure(to, leader);
    return undefined;
  }

  /** Returns the leader that the reply names. Throws if another attempt cannot succeed. */
  private async onFailureReply(call: LeaderCall, from: NodeId, reply: RaftReply): Promise<NodeId | null> {
    const { leader } = reply as Extract<RaftReply, { leader: unknown }>;
    call.last = reply;
    call.endAttempt(reply.kind !== 'refused' && leader !== from);
    if (reply.kind === 'refused') {
      const error = leaderRejectionError(reply, from);
      if (error !== undefined) throw error;
    } else if (leader === from) {
      if (++call.transfers === TRANSFERS_MAX) throw notTakenOver(call.request, from);
      await this.members.pause(BETWEEN_TRANSFERS_MILLISECONDS);
    }
    return leader;
  }

  private pause(call: CallRecord): Promise<void> {
    return this.members.pause(call.backoff(PAUSE, this.members.now()));
  }

  /**
   * Stops waiting for a former leader, which may hang. It gets a grace period, because after a transfer the successor
   * is reported before the reply arrives.
   */
  private async unlessReplaced(asked: NodeId, ask: () => Promise<Outcome>): Promise<Outcome | Replaced> {
    const replaced = Promise.withResolvers<Replaced>();
    let cancelTimer: Cancel | undefined;
    const end = this.members.onLeader((by) => {
      cancelTimer?.();
      if (by !== asked)
        cancelTimer = this.members.scheduler.after(UNRESPONSIVE_MILLISECONDS, () =>
          replaced.resolve({ kind: 'replaced', by }),
        );
    });
    const cancelCheck = this.members.scheduler.after(UNRESPONSIVE_MILLISECONDS, () => this.members.onSlowLeader());
    try {
      return await Promise.race([ask(), replaced.promise]);
    } finally {
      end();
      cancelCheck();
      cancelTimer?.();
    }
  }
}

/** Returns undefined if a retry may succeed. From a leader, `not-for-this-role` is final. */
function leaderRejectionError(refused: Rejection, leader: NodeId): Error | undefined {
  return refused.reason === 'not-for-this-role'
    ? finalRejectionError(refused, leader)
    : rejectionError(refused, leader);
}

/** A transfer has failed if a member other than the intended successor won the election. */
function isSuccess(request: RaftRequest, reply: RaftReply): boolean {
  if (request.kind === 'transfer-leadership' && reply.kind === 'leadership-transferred')
    return request.to === null || request.to === reply.leader;
  return reply.kind !== 'refused' && reply.kind !== 'outcome-unknown';
}

function cancelled(call: LeaderCall): Error {
  const error = clientErrors.cancelled(call.signal);
  return call.mayHaveEffect ? unsure(call.request, error) : error;
}

/** The member still leads after all transfer attempts. */
function notTakenOver(request: RaftRequest, leader: NodeId): Error {
  const to = (request.kind === 'transfer-leadership' ? request.to : null) ?? 'another member';
  return raftError(
    'TROUPE_RAFT_TRANSFER_FAILED',
    `The leadership transfer to ${to} timed out ${TRANSFERS_MAX} times, and ${leader} is still the leader. Choose another member, or check handle.status().`,
    { leader, node: to },
  );
}

function unsure(request: RaftRequest, last: unknown): Error {
  const detail = last instanceof Error ? last.message : 'the leader changed.';
  return raftError(
    'TROUPE_RAFT_OUTCOME_UNKNOWN',
    `The ${request.kind} request was not answered: ${detail} It may have taken effect. Check handle.status().`,
    {},
    unwrapRejection(last),
  );
}
