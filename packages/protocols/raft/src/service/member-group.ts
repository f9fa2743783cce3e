/** Implements the member changes that all services on Raft share, with joins and removals. */
import { isTroupeError, type NodeId, nodeId } from '@troupe/protocol';
import type { AddMemberOptions, Lifetime, MemberGroup, MemberRole, RequestOptions } from '@troupe/service-kit';
import type { RecordKeeper } from '@troupe/service-kit/internal';
import { type Configuration, membersOf } from '../index.ts';
import { confirmedStatus } from './client/membership-checks.ts';
import { raftError } from './errors.ts';
import type { Launcher } from './launcher.ts';
import type { MemberActors } from './member-actors.ts';
import { type Membership, roleOf } from './membership.ts';

const STATUS_MILLISECONDS = 1_000;
/** The pause of a replacement that waits for another. Each attempt asks all processes. */
const TURN_POLL_MILLISECONDS = 100;

export class RaftMemberGroup implements MemberGroup {
  readonly name: string;
  readonly #lifetime: Lifetime;
  readonly #roster: MemberActors;
  readonly #membership: Membership;
  /** An invitation and a call may add the same member. The second must not move the store of the first away. */
  readonly #turns = new Map<NodeId, Promise<unknown>>();

  constructor(lifetime: Lifetime, roster: MemberActors, membership: Membership) {
    this.name = lifetime.name;
    this.#lifetime = lifetime;
    this.#roster = roster;
    this.#membership = membership;
  }

  get spansProcesses(): boolean {
    return this.#roster.spansProcesses;
  }

  canStart(member: string, node: string | undefined): boolean {
    const { host } = this.#lifetime;
    const { launcher } = this.#roster;
    if (launcher === undefined || (launcher.isClustered && member !== host.process)) return false;
    // A mistyped thread or name must fail before anything is removed.
    launcher.mustBeStartable(nodeId(member), node);
    return true;
  }

  async list(options: RequestOptions): Promise<Map<string, MemberRole>> {
    const configuration = await this.#configuration('' as NodeId, options);
    return new Map(membersOf(configuration).map((id) => [id, roleOf(configuration, id)]));
  }

  async isRunning(member: string): Promise<boolean> {
    return (await this.#roster.members.ask(nodeId(member), { kind: 'status' }, STATUS_MILLISECONDS)).kind === 'replied';
  }

  add(member: string, options: AddMemberOptions, role?: 'voter'): Promise<void> {
    const id = nodeId(member);
    return this.#inTurn(id, () => this.#add(id, options, role));
  }

  async prepareInvitation(member: string, options: RequestOptions, role?: 'voter'): Promise<MemberRole> {
    const id = nodeId(member);
    const { record } = this.#roster;
    const planned = await plannedRole(record, await this.#configuration(id, options), id);
    if (planned === 'voter' || role === undefined) return planned;
    await record.setRole(id, role);
    return role;
  }

  remove(member: string, options: RequestOptions, returns = false): Promise<boolean> {
    const id = nodeId(member);
    // A permanent removal does not wait for an addition, because it may abandon that.
    return returns ? this.#inTurn(id, () => this.#remove(id, options, true)) : this.#remove(id, options, false);
  }

  /** @param role the role in which the member returns. By default it keeps its own. */
  async #remove(id: NodeId, options: RequestOptions, returns: boolean, role?: MemberRole): Promise<boolean> {
    const { record } = this.#roster;
    let wasMember = false;
    for (const left = this.#timeLeft(options); ;) {
      const configuration = await this.#configuration(id, left());
      if (!membersOf(configuration).includes(id)) break;
      wasMember = true;
      const next = returns ? (role ?? (await plannedRole(record, configuration, id))) : undefined;
      const begin = next && ((voters: readonly NodeId[]) => this.#beginReplacement(record, id, next, voters));
      await this.#membership.remove(id, left(), begin).catch((error: unknown) => {
        // The configuration shows the outcome, also that of a concurrent removal.
        const mayBeDone =
          isTroupeError(error, 'TROUPE_RAFT_OUTCOME_UNKNOWN') || isTroupeError(error, 'TROUPE_RAFT_INVALID_CHANGE');
        if (!mayBeDone) throw error;
        return this.#mustBeGoneOrRetryable(id, error, left());
      });
    }
    // This also abandons an unfinished replacement.
    const wasIntended = !returns && (await record.setIntent(id, 'removed', wasMember ? undefined : ['expected']));
    await this.#roster.stop(id);
    return wasMember || wasIntended;
  }

  /**
   * Records a replacement before its removal. A running voter first waits for the other replacements, which would
   * otherwise shrink the group to one copy of its data. The removal commits only if these are still the voters, so of two
   * concurrent ones the second is checked again, and then finds the record of the first.
   *
   * @throws (rejects) TROUPE_RAFT_CHANGE_IN_PROGRESS
   */
  async #beginReplacement(
    record: RecordKeeper,
    id: NodeId,
    role: MemberRole,
    voters: readonly NodeId[],
  ): Promise<void> {
    await record.readDecisions();
    const absent = record.expected.find(
      (other) => !voters.includes(other) && record.intendedRoleOf(other) !== 'learner',
    );
    if (absent !== undefined && voters.includes(id) && (await this.isRunning(id))) {
      await this.#roster.members.pause(TURN_POLL_MILLISECONDS);
      const message = `Cannot replace ${id}: the replacement of ${absent} is not finished. Repeat it, or remove ${absent}.`;
      throw raftError('TROUPE_RAFT_CHANGE_IN_PROGRESS', message, { node: id, absent });
    }
    await record.setRole(id, role, 'expected');
  }

  async #mustBeGoneOrRetryable(id: NodeId, error: unknown, options: RequestOptions): Promise<void> {
    const configuration = await this.#configuration(id, options).catch(() => Promise.reject(error));
    if (membersOf(configuration).includes(id) && isTroupeError(error, 'TROUPE_RAFT_INVALID_CHANGE')) throw error;
  }

  async #add(id: NodeId, { node: given, ...options }: AddMemberOptions, asked: MemberRole | undefined): Promise<void> {
    const launcher = this.#roster.launcher as Launcher;
    const { record } = launcher;
    const left = this.#timeLeft(options);
    const isRunning = (await this.#roster.running(id)) !== undefined;
    const node = given ?? launcher.placedNodeOf(id);
    // An interrupted join keeps its store. It may already be a voter that the majority needs.
    const interrupted = await launcher.joiningAs(id, isRunning);
    if (interrupted !== undefined) {
      const joined = await this.#membership.join(id, { ...left(), node, as: interrupted }, true);
      if (asked === undefined || asked === roleOf(joined, id)) return;
    }
    const configuration = await this.#configuration(id, left());
    const current = membersOf(configuration).includes(id) ? roleOf(configuration, id) : undefined;
    const role = asked ?? (await plannedRole(record, configuration, id));
    if (isRunning || interrupted !== undefined) {
      if (current === 'learner' && role === 'voter') return await this.#promote(id, left());
      if (current === role) return;
    }
    await record.mustAdmit();
    if (current === role && !(await launcher.hasLostData(id))) return await this.#roster.startLater(id, node);
    await this.#remove(id, left(), true, role);
    await launcher.moveStoreAway(id);
    await this.#membership.join(id, { ...left(), node, as: role });
  }

  async #promote(id: NodeId, options: RequestOptions): Promise<void> {
    const { record } = this.#roster;
    await this.#membership.change({ kind: 'simple', change: { kind: 'add-voter', node: id } }, options, true);
    if (record.intendedRoleOf(id) !== undefined) await record.setIntent(id, 'member');
  }

  #inTurn<T>(id: NodeId, work: () => Promise<T>): Promise<T> {
    const turn = (this.#turns.get(id) ?? Promise.resolve()).then(work, work);
    this.#turns.set(id, turn);
    return turn;
  }

  async #configuration(id: NodeId, options: RequestOptions): Promise<Configuration> {
    return (await confirmedStatus(this.#roster.members, id, options)).configuration;
  }

  #timeLeft(options: RequestOptions): () => RequestOptions {
    const { host } = this.#lifetime;
    const deadline = host.now() + (options.timeout ?? Infinity);
    return () => ({ ...options, timeout: Math.max(0, deadline - host.now()) });
  }
}

/** Returns the role in which a member joins again. During an unfinished change, the configuration lacks that role. */
async function plannedRole(record: RecordKeeper, configuration: Configuration, id: NodeId): Promise<MemberRole> {
  const current = roleOf(configuration, id);
  if (current === 'voter' && configuration.voters.includes(id)) return current;
  await record.readDecisions();
  return record.intendedRoleOf(id) ?? current;
}
