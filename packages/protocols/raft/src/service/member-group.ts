/** Implements the member changes that all services on Raft share, with joins and removals. */
import { isTroupeError, type NodeId, nodeId } from '@troupe/protocol';
import type { AddMemberOptions, Lifetime, MemberGroup, MemberRole, RequestOptions } from '@troupe/service-kit';
import { type Configuration, membersOf } from '../index.ts';
import { confirmedStatus } from './client/membership-checks.ts';
import type { Launcher } from './launcher.ts';
import { type Membership, roleOf } from './membership.ts';
import type { Roster } from './roster.ts';

const STATUS_MILLISECONDS = 1_000;

export class RaftMemberGroup implements MemberGroup {
  readonly name: string;
  readonly #lifetime: Lifetime;
  readonly #roster: Roster;
  readonly #membership: Membership;
  /** An invitation and a call may add the same member. The second must not move the store of the first away. */
  #adding: Promise<unknown> = Promise.resolve();

  constructor(lifetime: Lifetime, roster: Roster, membership: Membership) {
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

  add(member: string, options: AddMemberOptions): Promise<void> {
    const adding = this.#adding.then(() => this.#add(nodeId(member), options));
    this.#adding = adding.catch(() => {});
    return adding;
  }

  async remove(member: string, options: RequestOptions, returns = false): Promise<boolean> {
    const { record } = this.#roster;
    const id = nodeId(member);
    let wasMember = false;
    for (const left = this.#timeLeft(options); membersOf(await this.#configuration(id, left())).includes(id);) {
      if (returns && !wasMember) await record.setIntent(id, 'expected');
      wasMember = true;
      await this.#membership.remove(id, left()).catch((error: unknown) => {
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

  async #mustBeGoneOrRetryable(id: NodeId, error: unknown, options: RequestOptions): Promise<void> {
    const configuration = await this.#configuration(id, options).catch(() => Promise.reject(error));
    if (membersOf(configuration).includes(id) && isTroupeError(error, 'TROUPE_RAFT_INVALID_CHANGE')) throw error;
  }

  async #add(id: NodeId, { node: given, ...options }: AddMemberOptions): Promise<void> {
    const launcher = this.#roster.launcher as Launcher;
    const left = this.#timeLeft(options);
    const isRunning = (await this.#roster.running(id)) !== undefined;
    const node = given ?? launcher.placedNodeOf(id);
    // An interrupted join keeps its store. It may already be a voter that the majority needs.
    if (!(await launcher.isJoining(id, isRunning))) {
      const configuration = await this.#configuration(id, left());
      if (configuration.learners.includes(id) && isRunning)
        return void (await this.#membership.change(
          { kind: 'simple', change: { kind: 'add-voter', node: id } },
          left(),
          true,
        ));
      const isVoter = configuration.voters.includes(id) && !configuration.witnesses.includes(id);
      if (isVoter && isRunning) return;
      await launcher.record.mustAdmit();
      if (isVoter && !(await launcher.hasLostData(id))) return await this.#roster.startLater(id, node);
      await this.remove(id, left(), true);
      await launcher.moveStoreAway(id);
    }
    await this.#membership.join(id, { ...left(), node });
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
