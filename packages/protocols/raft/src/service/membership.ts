/** A handle's membership changes: the safety checks, the change itself, and starting or stopping the member's actor. */
import { optionInvalid } from '@troupe/actors';
import { isTroupeError, type NodeId, nodeId, TroupeError } from '@troupe/protocol';
import { mustBeName, type RequestOptions, TIMEOUT_DEFAULT } from '@troupe/service-kit';
import {
  type Configuration,
  type MembershipChange,
  membersOf,
  type NodeChange,
  type RaftReply,
  type RaftRequest,
} from '../index.ts';
import type { AdminRequests } from './client/admin-requests.ts';
import type { MemberRef, Members } from './client/members.ts';
import {
  committedBefore,
  confirmedStatus,
  confirmedWithout,
  mustBeFitToVote,
  mustLeaveQuorum,
  votesGivenBy,
} from './client/membership-checks.ts';
import { clientErrors } from './client/rejections.ts';
import { raftError } from './errors.ts';
import type { MemberActors } from './member-actors.ts';

const JOIN_AS = ['voter', 'learner', 'witness'] as const;
/** The role in which a new member joins a group. */
export type JoinRole = (typeof JOIN_AS)[number];

/** The options of `handle.changeMembership`. */
export interface ChangeOptions extends RequestOptions {
  /**
   * Skips the safety checks. It allows a voter that is not running or not caught up, and a change that leaves no
   * responsive quorum. The quorum may be lost permanently.
   *
   * @default false
   */
  readonly force?: boolean;
}

/** The options of `handle.join`. */
export interface JoinOptions extends RequestOptions {
  /**
   * The system node to run the member on.
   *
   * @default the node with the member's name, or the handle's node if the members run in separate processes
   */
  readonly node?: string;
  /**
   * The member's role.
   *
   * @default 'voter'
   */
  readonly as?: JoinRole;
}

/** The last step before each attempt of a change, which commits only if these are still the voters. */
type OnChecked = (voters: readonly NodeId[]) => Promise<void>;

export class Membership {
  private readonly roster: MemberActors;
  private readonly members: Members;
  private readonly admin: AdminRequests;
  /** The members that are running but not added yet. */
  private readonly joining = new Set<NodeId>();
  /** The members for which a call of `join` is in progress. */
  private readonly inProgress = new Set<NodeId>();

  constructor(roster: MemberActors, members: Members, admin: AdminRequests) {
    this.roster = roster;
    this.members = members;
    this.admin = admin;
  }

  /** @param acceptsAnyRole whether an interrupted join may finish in a role that another change has given the member */
  async join(member: string, options: JoinOptions, acceptsAnyRole = false): Promise<Configuration> {
    const { node, as = 'voter', ...its } = options;
    if (!JOIN_AS.includes(as)) throw optionInvalid('as', `one of ${JOIN_AS.join(', ')}`, as);
    if (node !== undefined) mustBeName('node', node);
    const { launcher } = this.roster;
    if (launcher === undefined)
      throw optionInvalid(
        'storage',
        'given to raft.attach, together with nodes or processes, before handle.join is called',
        undefined,
      );
    this.members.mustBeOpen();
    const id = nodeId(member);
    launcher.mustBeLocal(id);
    if (its.signal?.aborted === true) throw clientErrors.cancelled(its.signal);
    const isAlone = !this.inProgress.has(id);
    this.inProgress.add(id);
    try {
      const running = await this.roster.running(id);
      const isResumed = isAlone && (await launcher.joiningAs(id, running !== undefined)) !== undefined;
      if (running !== undefined && !isResumed)
        throw raftError(
          'TROUPE_RAFT_INVALID_CHANGE',
          `Cannot join ${id}: it is already running. Use handle.changeMembership to change its role.`,
          { node: id },
        );
      await launcher.record.mustAdmit();
      const systemNode = node ?? launcher.nodeOf(id);
      const added = await (isResumed
        ? this.resume(id, running ?? systemNode, as, its)
        : this.add(id, systemNode, as, its));
      if (!acceptsAnyRole) mustLeadTo(as, added, id);
      const isPromoted = as === 'voter' && added.learners.includes(id);
      const joined = isPromoted ? await this.changeNode({ kind: 'add-voter', node: id }, its).catch(unfinished) : added;
      if (launcher.record.intentOf(id) !== undefined) await launcher.record.setIntent(id, 'member');
      await launcher.finishJoin(id);
      return joined;
    } finally {
      if (isAlone) this.inProgress.delete(id);
    }
  }

  /** Starts a member with an empty store, and adds it as a learner or a witness. */
  private async add(id: NodeId, node: string, as: JoinRole, options: RequestOptions): Promise<Configuration> {
    await this.roster.startJoining(id, node, as, await committedBefore(this.members, id, options));
    try {
      return await this.admit(id, as, options);
    } catch (error) {
      if (!isTroupeError(error, 'TROUPE_RAFT_OUTCOME_UNKNOWN')) await this.roster.stop(id);
      throw error;
    }
  }

  /**
   * Continues an interrupted join. The member keeps its store, and so its votes. It starts first, because it may already
   * be a voter that the quorum needs.
   *
   * @param where the running member, or the node to start it on
   */
  private async resume(
    id: NodeId,
    where: MemberRef | string,
    as: JoinRole,
    options: RequestOptions,
  ): Promise<Configuration> {
    if (typeof where === 'string') await this.roster.startLater(id, where);
    else if (this.members.find(id) !== where) this.roster.adopt(id, where);
    const { configuration } = await confirmedStatus(this.members, id, options).catch(unfinished);
    if (!membersOf(configuration).includes(id)) return await this.admit(id, as, options).catch(unfinished);
    return configuration;
  }

  private async admit(id: NodeId, as: JoinRole, options: RequestOptions): Promise<Configuration> {
    const { record } = this.roster;
    this.joining.add(id);
    try {
      // A future voter that loses its store while it catches up must not return as a learner.
      if (as === 'voter' && record.intendedRoleOf(id) !== as) await record.setRole(id, as);
      return await this.changeNode({ kind: as === 'witness' ? 'add-witness' : 'add-learner', node: id }, options);
    } finally {
      this.joining.delete(id);
    }
  }

  async remove(id: NodeId, options: RequestOptions, onChecked?: OnChecked): Promise<Configuration> {
    const configuration = await this.changeNode({ kind: 'remove', node: id }, options, onChecked).catch(
      (error: unknown) => this.leftAlready(id, error, options),
    );
    await this.roster.stop(id);
    return configuration;
  }

  /**
   * Returns the configuration if a running member turns out to have been removed already. Otherwise rethrows the
   * rejection.
   */
  private async leftAlready(id: NodeId, refusal: unknown, options: RequestOptions): Promise<Configuration> {
    const ref = this.members.find(id);
    if (!isTroupeError(refusal, 'TROUPE_RAFT_INVALID_CHANGE') || ref === undefined || this.joining.has(id))
      throw refusal;
    // The leader that rejected the removal may have been deposed without learning that the member was added.
    const { configuration } = await confirmedWithout(this.members, id, options).catch((error: unknown) => {
      throw isTroupeError(error, 'TROUPE_RAFT_INVALID_CHANGE') ? refusal : error;
    });
    // The member may have been stopped in the meantime, and another of that name started.
    if (this.members.find(id) !== ref) throw refusal;
    return configuration;
  }

  /** Makes a simple change after any change in progress. */
  private changeNode(change: NodeChange, options: RequestOptions, onChecked?: OnChecked): Promise<Configuration> {
    return this.change({ kind: 'simple', change }, options, true, onChecked);
  }

  /** @param waits whether to wait for a change in progress instead of failing */
  async change(
    change: MembershipChange,
    { force = false, ...options }: ChangeOptions,
    waits: boolean,
    onChecked?: OnChecked,
  ): Promise<Configuration> {
    const { timeout = TIMEOUT_DEFAULT } = options;
    const deadline = this.members.now() + timeout;
    const left = (): RequestOptions => ({ ...options, timeout: Math.max(0, deadline - this.members.now()) });
    this.members.mustBeOpen();
    for (let busy: unknown; ; await this.members.pause()) {
      try {
        const request: RaftRequest = force
          ? { kind: 'change-membership', change }
          : await this.checked(change, left, onChecked);
        const reply = await this.admin.leader(request, left());
        return (reply as Extract<RaftReply, { kind: 'membership-changed' }>).configuration;
      } catch (error) {
        if (waits && isTroupeError(error, 'TROUPE_RAFT_CHANGE_IN_PROGRESS')) busy = error;
        // The timeout was spent waiting for the other change, so report that.
        else if (isTroupeError(error, 'TROUPE_RAFT_NO_LEADER') && this.members.leader !== null) throw busy ?? error;
        else throw error;
      }
    }
  }

  /**
   * Returns a request that is valid only for the voters that were checked. If n4 is down, removing either n2 or n3 is
   * safe, but two concurrent removals would leave only n1 and n4.
   */
  private async checked(
    change: MembershipChange,
    left: () => RequestOptions,
    onChecked?: OnChecked,
  ): Promise<RaftRequest> {
    for (const vote of votesGivenBy(change)) await mustBeFitToVote(this.members, vote, left());
    const ifVoters = await mustLeaveQuorum(this.members, change, left());
    await onChecked?.(ifVoters);
    return { kind: 'change-membership', change, ifVoters };
  }
}

export function roleOf({ learners, witnesses }: Configuration, id: NodeId): JoinRole {
  return witnesses.includes(id) ? 'witness' : learners.includes(id) ? 'learner' : 'voter';
}

/** @throws TROUPE_RAFT_INVALID_CHANGE if a join cannot give the member this role */
function mustLeadTo(as: JoinRole, configuration: Configuration, id: NodeId): void {
  const role = roleOf(configuration, id);
  if (role === as || (role === 'learner' && as === 'voter')) return;
  const message = `Cannot join ${id} as a ${as}: an earlier join has added it as a ${role}. Use handle.changeMembership.`;
  throw raftError('TROUPE_RAFT_INVALID_CHANGE', message, { node: id });
}

/** Rethrows the error of a join that has already started or added its member, and so has had an effect. */
function unfinished(error: unknown): never {
  if (!isTroupeError(error) || error.kind === 'failed') throw error;
  const message = `${error.message} The join is not finished. Repeating the call continues it.`;
  throw new TroupeError(error.code, message, { data: error.data, cause: error, kind: 'outcome-unknown' });
}
