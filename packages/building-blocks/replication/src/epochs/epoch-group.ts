/**
 * The member changes of Paxos and PBFT.
 *
 * The log alone decides who is a member, and the members finish a chosen change by themselves. The steps here store
 * nothing, so a call can be repeated after any crash. A stop counts only in the epoch that its caller has read, so of two
 * concurrent changes one takes effect, and the other starts again.
 */
import { optionInvalid } from '@troupe/actors';
import type { ErrorCode, NodeId } from '@troupe/protocol';
import {
  type AddMemberOptions,
  acceptInvitations,
  type Lifetime,
  type MemberGroup,
  type MemberRole,
  type Placement,
  type RequestOptions,
  type StorageOption,
} from '@troupe/service-kit';
import { invite, mustNotHaveDeclined } from '@troupe/service-kit/internal';
import { EpochChange } from './epoch-change.ts';
import type { Epoch, EpochProtocol, LocalMembers, Standing } from './epoch-protocol.ts';

/** The member changes of one handle. */
export class EpochGroup<E extends Epoch> implements MemberGroup {
  readonly name: string;
  readonly otherMachine: ErrorCode;
  readonly #lifetime: Lifetime;
  readonly #protocol: EpochProtocol<E>;
  readonly #mustRunVersion: () => Promise<void>;
  /** By member. An invitation and a call may both start it. */
  readonly #turns = new Map<NodeId, Promise<unknown>>();

  /** @param mustRunVersion rejects if this program lacks the version of the machine that the group runs */
  constructor(lifetime: Lifetime, protocol: EpochProtocol<E>, mustRunVersion: () => Promise<void>) {
    this.name = lifetime.name;
    this.otherMachine = protocol.otherMachine;
    this.#lifetime = lifetime;
    this.#protocol = protocol;
    this.#mustRunVersion = mustRunVersion;
  }

  get spansProcesses(): boolean {
    return this.#protocol.spansProcesses();
  }

  get needsQuorumOfCalls(): boolean {
    return this.#protocol.isByzantine && this.spansProcesses;
  }

  /** Ends a start. It adds the members that `storage.join` asks for, and reports an outdated list of members. */
  async onStarted({ members, isClustered }: Placement, storage: StorageOption): Promise<void> {
    const { host, name } = this.#lifetime;
    const { launcher } = this.#protocol.local as LocalMembers<E>;
    if (storage !== 'memory' && storage.join === true)
      for (const id of isClustered ? [host.process as NodeId] : members) {
        if (!launcher.isRunning(id)) await this.add(id, {});
        // The member may only have missed its addition. The other processes need not be running yet.
        else if ((await this.#protocol.viewOf(id))?.isCandidate)
          this.add(id, {}).catch((err: unknown) => {
            if (!this.#lifetime.isClosed)
              host.log.warn({ name, member: id, err }, 'a member could not finish its join');
          });
      }
    if (isClustered) return acceptInvitations(this.#lifetime, this);
    const views = await Promise.all([...launcher.running.keys()].map((id) => this.#protocol.viewOf(id)));
    const [latest] = views.filter((view) => view !== undefined).sort((a, b) => b.epoch - a.epoch);
    const missing = latest?.nodes.filter((id) => !members.includes(id)) ?? [];
    const idle = members.filter((id) => latest?.nodes.includes(id) === false);
    if (missing.length + idle.length > 0)
      host.log.warn(
        { name, missing, idle },
        "'nodes' differs from the members of the group: missing members are not running",
      );
  }

  canStart(member: string, node: string | undefined): boolean {
    this.#protocol.mustSupport?.(member as NodeId);
    return this.#protocol.local?.launcher.canStart(member as NodeId, node) === true;
  }

  async list(options: RequestOptions): Promise<Map<string, MemberRole>> {
    const { nodes, learners } = await this.#protocol.current(options);
    return new Map(nodes.map((id) => [id, learners?.includes(id) ? 'learner' : 'voter']));
  }

  add(member: string, options: AddMemberOptions): Promise<void> {
    return this.admit(member, options, false);
  }

  async admit(member: string, { node, ...options }: AddMemberOptions, replaces: boolean): Promise<void> {
    const id = member as NodeId;
    const change = this.#begin(replaces ? `replace ${id} in` : `add ${id} to`, options);
    if (this.canStart(id, node)) await this.#admitOwn(change, id, node, replaces);
    else await this.#admitOther(change, id, replaces);
    await this.#intend(id, 'member', ['expected', 'removed']);
  }

  async remove(member: string, options: RequestOptions): Promise<boolean> {
    const id = member as NodeId;
    const { local } = this.#protocol;
    this.#protocol.mustSupport?.(undefined);
    const change = this.#begin(`remove ${id} from`, options);
    let wasMember = false;
    await change.repeat(() =>
      this.#inTurn(id, async () => {
        const current = await change.current();
        if (current.nodes.includes(id)) {
          wasMember = true;
          await change.stop(current, this.#without(current, id));
          return false;
        }
        if (local === undefined) return true;
        // This also finishes an interrupted removal, and abandons an unfinished addition.
        wasMember ||= local.launcher.running.has(id);
        await this.#stopMember(local, id);
        if (wasMember) await local.onRemoved?.(id);
        return true;
      }),
    );
    return (await this.#intend(id, 'removed', wasMember ? undefined : ['expected'])) || wasMember;
  }

  async #admitOwn(change: EpochChange<E>, id: NodeId, node: string | undefined, replaces: boolean): Promise<void> {
    const protocol = this.#protocol;
    const local = protocol.local as LocalMembers<E>;
    const { launcher } = local;
    let mustRenew = replaces;
    let first: number | undefined;
    const resume = async (): Promise<void> => {
      if (protocol.rekeying?.isFinishing(id)) return;
      await launcher.resume(id, node);
      local.onChanged(id);
    };
    // After an interrupted call, the member may already be one that the quorum needs.
    await this.#inTurn(id, resume).catch((error: unknown) => replaces || Promise.reject(error));
    const attempt = async (): Promise<boolean> => {
      const current = await change.current();
      first ??= current.epoch;
      await protocol.rekeying?.finish(id, node);
      const standing = launcher.isRunning(id) ? await protocol.standingOf(id, current) : 'retired';
      if (standing === 'candidate' || (protocol.rekeying?.joinedIn(id) ?? 0) > first) mustRenew = false;
      if (!mustRenew && standing !== 'retired') return await this.#promote(change, current, id, standing);
      await change.mustBePossible(current);
      await this.#mustRunVersion();
      if (
        standing !== 'retired' &&
        current.nodes.includes(id) &&
        !(await this.#mayDiscard(change, current, id, standing))
      )
        return false;
      if (protocol.rekeying?.isFinishing(id)) return false;
      change.mayHaveEffect = true;
      await this.#stopMember(local, id);
      // No store of this name has run since the epoch was read, so none has voted in a later one.
      await local.join(id, node, await change.current());
      local.onChanged(id);
      mustRenew = false;
      change.obstacle = `${id} has not caught up`;
      return false;
    };
    await change.repeat(() => this.#inTurn(id, attempt));
  }

  /** A usable store votes until the log has retired it. Otherwise two concurrent replacements could lose the quorum. */
  async #mayDiscard(change: EpochChange<E>, current: E, id: NodeId, standing: Standing): Promise<boolean> {
    const { rekeying, local } = this.#protocol;
    // A replica that does not answer cannot announce its next key, and does not vote either.
    if (rekeying !== undefined && standing === 'unresponsive')
      return await change.areQuorum(current, this.#othersIn(current, id), current.nodes.length);
    // Concurrent replacements would otherwise shrink the group to one copy of its data.
    const absent = local?.launcher.record.expected.find((other) => !current.nodes.includes(other));
    if (absent !== undefined)
      change.obstacle = `the replacement of ${absent} is not finished. Repeat it, or remove ${absent}`;
    else {
      await rekeying?.begin(id);
      await this.#retire(change, current, id);
    }
    return false;
  }

  /** Tries once to end the votes of a member's store. Four PBFT replicas cannot become three, so its key is replaced. */
  async #retire(change: EpochChange<E>, current: E, id: NodeId): Promise<void> {
    if (this.#protocol.rekeying === undefined) {
      const others = this.#without(current, id);
      await change.mustBePossible(current);
      if (await change.areQuorum(current, others, others.length)) {
        await this.#intend(id, 'expected');
        await change.stop(current, others);
      }
    } else if (await change.areQuorum(current, this.#othersIn(current, id), current.nodes.length))
      await change.stop(current, current.nodes, id);
  }

  /** Only the member's own process can give it a new store, so this one invites that process. */
  async #admitOther(change: EpochChange<E>, id: NodeId, replaces: boolean): Promise<void> {
    const { host } = this.#lifetime;
    const protocol = this.#protocol;
    await using invitations = new AsyncDisposableStack();
    let isInvited = false;
    let first: number | undefined;
    await change.repeat(async () => {
      const current = await change.current();
      first ??= current.epoch;
      if (replaces && protocol.rekeying === undefined && !isInvited && current.nodes.includes(id)) {
        await this.#retire(change, current, id);
        return false;
      }
      const standing = await protocol.standingOf(id, current);
      const joinedIn = replaces ? protocol.rekeying?.joinedIn(id) : undefined;
      // A key from before the call may belong to the very store that the caller wants replaced.
      if (standing === 'voter' && (joinedIn === undefined || joinedIn > first)) return true;
      // PBFT's check waits for a checkpoint, and a process that started uninvited meanwhile would be rejected. Its
      // invitation cannot change the members without the consents that follow the check.
      if (!protocol.isByzantine) await change.mustBePossible(current);
      if (!isInvited) invitations.use(await invite(host, this.name, id));
      await change.mustBePossible(current);
      isInvited = change.mayHaveEffect = true;
      await mustNotHaveDeclined(host, this, id);
      change.obstacle = `the process '${id}' has not joined. Check that it starts the service, and read its log`;
      // The consent of this process's replica may be needed.
      if (standing === 'candidate' && protocol.isByzantine) await this.#promote(change, current, id, standing);
      else if (standing === 'voter') await this.#retire(change, current, id);
      return false;
    });
  }

  async #promote(change: EpochChange<E>, current: E, id: NodeId, standing: Standing): Promise<boolean> {
    if (standing === 'candidate') await change.stop(current, [...new Set([...current.nodes, id])], id);
    else change.obstacle = `${id} has not caught up`;
    return standing === 'voter';
  }

  #othersIn({ nodes }: E, id: NodeId): NodeId[] {
    return nodes.filter((other) => other !== id);
  }

  #without(current: E, id: NodeId): NodeId[] {
    const { nodes } = current;
    if (this.#protocol.quorumOf(nodes.length - 1) < Infinity) return this.#othersIn(current, id);
    throw optionInvalid(
      'member',
      `one that the group '${this.name}' of ${nodes.length} can do without (add another first)`,
      id,
    );
  }

  #begin(action: string, options: RequestOptions): EpochChange<E> {
    return new EpochChange(this.#lifetime, this.#protocol, action, options);
  }

  async #stopMember(local: LocalMembers<E>, id: NodeId): Promise<void> {
    await local.launcher.stop(id);
    local.onChanged(id);
  }

  /** A replacement in two steps keeps the group's health `degraded` between them. */
  async #intend(...intent: Parameters<LocalMembers<E>['launcher']['record']['setIntent']>): Promise<boolean> {
    const { local, isByzantine } = this.#protocol;
    return !isByzantine && (await local?.launcher.record.setIntent(...intent)) === true;
  }

  #inTurn<T>(id: NodeId, work: () => Promise<T>): Promise<T> {
    const turn = (this.#turns.get(id) ?? Promise.resolve()).then(work);
    const end: Promise<unknown> = turn
      .catch(() => {})
      .then(() => this.#turns.get(id) === end && this.#turns.delete(id));
    this.#turns.set(id, end);
    return turn;
  }
}
