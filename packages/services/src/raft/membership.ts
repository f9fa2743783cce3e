/** Changes of membership as a handle makes them: checked first, and with the start or the end of the member's actor. */
import { optionInvalid } from '@troupe/actors';
import { isTroupeError, type NodeId, nodeId } from '@troupe/protocol';
import type { Configuration, MembershipChange, NodeChange, RaftReply, RaftRequest } from '@troupe/raft';
import { type RequestOptions, TIMEOUT_DEFAULT } from '@troupe/replication';
import type { AdminRequests } from './client/admin-requests.ts';
import type { Members } from './client/members.ts';
import {
  committedBefore,
  confirmedWithout,
  mustBeFitToVote,
  mustLeaveQuorum,
  votesGivenBy,
} from './client/membership-checks.ts';
import { raftError } from './errors.ts';
import type { Roster } from './roster.ts';

const JOIN_AS = ['voter', 'learner', 'witness'] as const;

export interface ChangeOptions extends RequestOptions {
  /**
   * Gives a vote also to one that this handle does not run, or that lacks what is committed, and leaves voters of whom too few are
   * heard: the quorum may be lost by it.
   */
  readonly force?: boolean;
}

export interface JoinOptions extends RequestOptions {
  /** Of the system. Default: that of the member's name. */
  readonly node?: string;
  /** Default `voter`. */
  readonly as?: (typeof JOIN_AS)[number];
}

export class Membership {
  private readonly roster: Roster;
  private readonly members: Members;
  private readonly admin: AdminRequests;
  /** Those that run, and are yet to be added. */
  private readonly joining = new Set<NodeId>();

  constructor(roster: Roster, members: Members, admin: AdminRequests) {
    this.roster = roster;
    this.members = members;
    this.admin = admin;
  }

  async join(member: string, options: JoinOptions): Promise<Configuration> {
    const { node = member, as = 'voter', ...its } = options;
    if (!JOIN_AS.includes(as)) throw optionInvalid('as', `one of ${JOIN_AS.join(', ')}`, as);
    if (!this.roster.canStart)
      throw optionInvalid(
        'storage',
        'given to raft.attach, together with nodes, before handle.join is called',
        undefined,
      );
    this.members.mustBeOpen();
    const id = nodeId(member);
    if ((await this.roster.running(id)) !== undefined)
      throw raftError(
        'TROUPE_RAFT_INVALID_CHANGE',
        `Expected a member that does not run yet, got ${id}, which does. handle.changeMembership changes what it takes part in.`,
        { node: id },
      );
    const committed = await committedBefore(this.members, id, its);
    await this.roster.startJoining(id, node, committed);
    let added: Configuration;
    this.joining.add(id);
    try {
      added = await this.changeNode({ kind: as === 'witness' ? 'add-witness' : 'add-learner', node: id }, its);
    } catch (error) {
      if (!isTroupeError(error, 'TROUPE_RAFT_OUTCOME_UNKNOWN')) await this.roster.stop(id);
      throw error;
    } finally {
      this.joining.delete(id);
    }
    return as === 'voter' ? await this.changeNode({ kind: 'add-voter', node: id }, its) : added;
  }

  async remove(id: NodeId, options: RequestOptions): Promise<Configuration> {
    const configuration = await this.changeNode({ kind: 'remove', node: id }, options).catch((error: unknown) =>
      this.leftAlready(id, error, options),
    );
    await this.roster.stop(id);
    return configuration;
  }

  /** The configuration without one that runs here, where its removal was refused as that of no member. @throws (rejects) else the refusal */
  private async leftAlready(id: NodeId, refusal: unknown, options: RequestOptions): Promise<Configuration> {
    const ref = this.members.find(id);
    if (!isTroupeError(refusal, 'TROUPE_RAFT_INVALID_CHANGE') || ref === undefined || this.joining.has(id))
      throw refusal;
    // Who has refused may lead no more, and not know that it was added.
    const { configuration } = await confirmedWithout(this.members, id, options).catch((error: unknown) => {
      throw isTroupeError(error, 'TROUPE_RAFT_INVALID_CHANGE') ? refusal : error;
    });
    // It may have been ended meanwhile, and another of that name started.
    if (this.members.find(id) !== ref) throw refusal;
    return configuration;
  }

  /** Wanted whatever else changes: it waits for that. */
  private changeNode(change: NodeChange, options: RequestOptions): Promise<Configuration> {
    return this.change({ kind: 'simple', change }, options, true);
  }

  /** @param waits for another change that is under way; else that is an error */
  async change(
    change: MembershipChange,
    { force = false, ...options }: ChangeOptions,
    waits: boolean,
  ): Promise<Configuration> {
    const { timeout = TIMEOUT_DEFAULT } = options;
    const deadline = this.members.now() + timeout;
    const left = (): RequestOptions => ({ ...options, timeout: Math.max(0, deadline - this.members.now()) });
    this.members.mustBeOpen();
    for (let busy: unknown; ; await this.members.pause()) {
      try {
        const request: RaftRequest = force ? { kind: 'change-membership', change } : await this.checked(change, left);
        const reply = await this.admin.leader(request, left());
        return (reply as Extract<RaftReply, { kind: 'membership-changed' }>).configuration;
      } catch (error) {
        if (waits && isTroupeError(error, 'TROUPE_RAFT_CHANGE_IN_PROGRESS')) busy = error;
        // Its time has gone by waiting, and none was left to ask who leads.
        else if (isTroupeError(error, 'TROUPE_RAFT_NO_LEADER') && this.members.leader !== null) throw busy ?? error;
        else throw error;
      }
    }
  }

  /**
   * For the voters alone that it was checked with. 1. n4 is down, and n2 and n3 are removed at once; 2. each would leave two of three
   * that live; 3. the second is made after the first, and leaves n1 and n4.
   */
  private async checked(change: MembershipChange, left: () => RequestOptions): Promise<RaftRequest> {
    for (const vote of votesGivenBy(change)) await mustBeFitToVote(this.members, vote, left());
    return { kind: 'change-membership', change, ifVoters: await mustLeaveQuorum(this.members, change, left()) };
  }
}
