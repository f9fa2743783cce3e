/** Requests that are no commands and no reads: of one member, or of whoever leads. */
import type { NodeId } from '@troupe/protocol';
import type { RaftReply, RaftRequest } from '@troupe/raft';
import { type Cancel, type RequestOptions, TIMEOUT_DEFAULT, UNRESPONSIVE_MILLISECONDS } from '@troupe/replication';
import { raftError } from '../errors.ts';
import { type Members, unwrapRejection } from './members.ts';
import type { Outcome } from './raft-group.ts';
import { clientErrors, finalRejectionError, type Rejection, rejectionError } from './rejections.ts';

const PAUSE_MILLISECONDS = 10;
/** A thread that is busy for a moment misses an election timeout, and is no reason to give up; commands wait for each attempt. */
const TRANSFERS_MAX = 3;
/** Enough for the commands that have waited. */
const BETWEEN_TRANSFERS_MILLISECONDS = 100;

export interface LeaderRequestOptions extends RequestOptions {
  /** It goes again though it may have been done. */
  readonly repeats?: boolean;
}

/** It has not answered, and another leads. */
interface Replaced {
  readonly kind: 'replaced';
  readonly by: NodeId;
}

export class AdminRequests {
  private readonly members: Members;

  constructor(members: Members) {
    this.members = members;
  }

  /**
   * What has no effect is asked again while nobody leads.
   *
   * @param patience for how long, of all its time @units milliseconds
   * @throws (rejects) TROUPE_RAFT_CLOSED, TROUPE_RAFT_MEMBER_UNKNOWN; what became of asking it
   */
  async one(
    id: NodeId,
    request: RaftRequest,
    { timeout = TIMEOUT_DEFAULT, signal }: RequestOptions,
    patience = timeout,
  ): Promise<RaftReply> {
    const begin = this.members.now();
    const deadline = begin + timeout;
    for (let left = timeout; ; left = deadline - this.members.now()) {
      this.members.mustBeOpen();
      this.members.ref(id);
      if (signal?.aborted === true) throw clientErrors.cancelled(signal);
      const outcome = await this.members.askWhileOpen(id, request, Math.max(0, left), signal);
      if (outcome.kind !== 'replied') throw outcome.error;
      const { reply } = outcome;
      if (reply.kind !== 'refused') return reply;
      const mayGoAgain = request.kind === 'read' && reply.reason === 'not-leader';
      if (!mayGoAgain || this.members.now() + PAUSE_MILLISECONDS >= begin + patience)
        throw finalRejectionError(reply, id);
      await this.members.pause(PAUSE_MILLISECONDS);
    }
  }

  /** It goes to nobody who is not known to lead; again only where nothing was done, or it may be repeated. */
  async leader(request: RaftRequest, options: LeaderRequestOptions): Promise<RaftReply> {
    const { timeout = TIMEOUT_DEFAULT, signal, repeats = false } = options;
    const { members } = this;
    const deadline = this.members.now() + timeout;
    let last: unknown;
    let isUnsure = false;
    let transfers = 0;
    for (let left = timeout; left > 0; left = deadline - this.members.now()) {
      members.mustBeOpen();
      if (signal?.aborted === true)
        throw isUnsure ? unsure(request, clientErrors.cancelled(signal)) : clientErrors.cancelled(signal);
      const to = members.leader;
      if (to === null) {
        members.findLeader();
        await this.members.pause(PAUSE_MILLISECONDS);
        continue;
      }
      const outcome = await this.unlessReplaced(to, () => members.askWhileOpen(to, request, left, signal));
      let leader: NodeId | null = null;
      if (outcome.kind === 'replaced') {
        // Any other was to lead: that one is asked whether it does, and not to hand over once more.
        if (request.kind === 'transfer-leadership' && request.to === null)
          return await this.leader(
            { ...request, to: outcome.by },
            { ...options, timeout: Math.max(1, deadline - this.members.now()), repeats: true },
          );
        last = outcome;
        isUnsure = true;
      } else if (outcome.kind !== 'replied') {
        last = outcome.error;
        isUnsure ||= outcome.kind === 'unknown';
      } else {
        const { reply } = outcome;
        if (reply.kind !== 'refused' && reply.kind !== 'outcome-unknown' && !isAnother(request, reply)) return reply;
        last = reply;
        ({ leader } = reply as Extract<RaftReply, { leader: unknown }>);
        if (reply.kind === 'refused') {
          const error = refusalOf(reply, to);
          if (error !== undefined) throw error;
        } else if (leader !== to) isUnsure = true;
        else if (++transfers < TRANSFERS_MAX) await members.pause(BETWEEN_TRANSFERS_MILLISECONDS);
        else throw notTakenOver(request, to);
      }
      if (isUnsure && !repeats) throw unsure(request, last);
      members.reportFailure(to, leader);
      await this.members.pause(PAUSE_MILLISECONDS);
    }
    throw isUnsure ? unsure(request, last) : clientErrors.timedOut(members.whyNoLeader ?? last);
  }

  /** A former leader may hang. It is given a moment: where it has handed over, its successor is heard of before its answer. */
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
    try {
      return await Promise.race([ask(), replaced.promise]);
    } finally {
      end();
      cancelTimer?.();
    }
  }
}

/** Undefined: it may be otherwise soon. What another's role does not do is the leader's own word, and stays so. */
function refusalOf(refused: Rejection, leader: NodeId): Error | undefined {
  return refused.reason === 'not-for-this-role'
    ? finalRejectionError(refused, leader)
    : rejectionError(refused, leader);
}

/** The office went to somebody else than it was to: others may have stood meanwhile. */
function isAnother(request: RaftRequest, reply: RaftReply): boolean {
  if (request.kind !== 'transfer-leadership' || reply.kind !== 'leadership-transferred') return false;
  return request.to !== null && request.to !== reply.leader;
}

/** It still leads after it was to hand over. */
function notTakenOver(request: RaftRequest, leader: NodeId): Error {
  const to = (request.kind === 'transfer-leadership' ? request.to : null) ?? 'another member';
  return raftError(
    'TROUPE_RAFT_TRANSFER_FAILED',
    `Expected ${to} to take the leadership over within an election timeout, got none that has in ${TRANSFERS_MAX} attempts. ${leader} leads on: name another, or see by handle.status() what keeps it.`,
    { leader, node: to },
  );
}

function unsure(request: RaftRequest, last: unknown): Error {
  const said = last instanceof Error ? last.message : 'the leader lost its office.';
  return raftError(
    'TROUPE_RAFT_OUTCOME_UNKNOWN',
    `Expected an answer to the ${request.kind}, got none: ${said} It may have been done: look at handle.status().`,
    {},
    unwrapRejection(last),
  );
}
