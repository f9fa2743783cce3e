/** Changes the members of all groups of a service. */
import { optionInvalid } from '@troupe/actors';
import { isTroupeError, TroupeError } from '@troupe/protocol';
import { serviceError } from '../errors.ts';
import { mustBeName } from '../groups/placement.ts';
import { mustNotBeReserved } from '../groups/replace-store.ts';
import type { Lifetime } from '../lifetime.ts';
import { checkRequestOptions, type RequestOptions } from '../request-options.ts';
import { CHANGE_TIMEOUT, invite, mustNotHaveDeclined, OTHER_MACHINE } from './invitations.ts';
import type { AddMemberOptions, MemberGroup, MemberRole } from './member-group.ts';

/**
 * The methods that change the members of a replicated service. The service keeps serving, and needs a quorum. For PBFT in
 * a cluster, a quorum of the replicas' processes must make the same call.
 */
export interface MemberChanges {
  /** Returns the members and their roles, as a quorum has confirmed them. */
  listMembers(options?: RequestOptions): Promise<Map<string, MemberRole>>;
  /**
   * Adds a member with an empty store, and resolves when it has caught up and votes. In a cluster, the process with that
   * name must run the service, or start it while this call waits. The default timeout is a minute. After a failure,
   * repeat the call.
   *
   * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_SERVICE_OUTCOME_UNKNOWN, TROUPE_SERVICE_UNSUPPORTED,
   * and the errors of the protocol
   * @example
   * ```ts
   * await handle.addMember('d');
   * ```
   */
  addMember(member: string, options?: AddMemberOptions): Promise<void>;
  /**
   * Removes a member, or abandons its unfinished replacement. Its store is kept.
   *
   * @throws (rejects) TROUPE_OPTION_INVALID if there is no such member, and the errors of `addMember`
   */
  removeMember(member: string, options?: RequestOptions): Promise<void>;
  /**
   * Removes a member whose store is lost, damaged or outdated, and adds it again in the same role. What is left of its
   * store is moved to the subdirectory `.replaced`. The group is not healthy until the member is back. Concurrent
   * replacements of running members take turns.
   *
   * @throws (rejects) as `addMember` does
   */
  replaceMember(member: string, options?: AddMemberOptions): Promise<void>;
}

/** Returns the groups of a service. @throws (rejects) TROUPE_SERVICE_UNSUPPORTED */
export type GroupsSource = () => Promise<readonly MemberGroup[]>;

/** The pauses between the checks whether a process has joined. They grow, because each check involves a quorum. */
const POLL_MILLISECONDS = 100;
const POLL_MILLISECONDS_MAX = 1_000;

/** Implements the member changes of a handle. */
export function memberChanges(lifetime: Lifetime, source: GroupsSource): MemberChanges {
  const begin = async (method: string, options: AddMemberOptions, others: readonly string[] = []) => {
    const { name, isClosed } = lifetime;
    checkRequestOptions(`handle.${method}`, options, others);
    if (options.node !== undefined) mustBeName('node', options.node);
    if (isClosed) throw serviceError('TROUPE_SERVICE_CLOSED', `The handle to '${name}' is closed.`, { name });
    return new Change(lifetime, await source(), options);
  };
  return {
    async listMembers(options = {}) {
      return await (await begin('listMembers', options)).list(options);
    },
    async addMember(member, options = {}) {
      mustBeName('member', member);
      await (await begin('addMember', options, ['node'])).add(member, false);
    },
    async removeMember(member, options = {}) {
      mustBeName('member', member);
      if (!(await (await begin('removeMember', options)).remove(member)))
        throw optionInvalid('member', `a member of '${lifetime.name}'`, member);
    },
    async replaceMember(member, options = {}) {
      mustBeName('member', member);
      await (await begin('replaceMember', options, ['node'])).add(member, true);
    },
  };
}

class Change {
  readonly #lifetime: Lifetime;
  readonly #groups: readonly MemberGroup[];
  readonly #options: AddMemberOptions;
  readonly #deadline: number;
  /** Whether a group has been changed, or a process invited. */
  #hasBegun = false;

  constructor(lifetime: Lifetime, groups: readonly MemberGroup[], options: AddMemberOptions) {
    this.#lifetime = lifetime;
    this.#groups = groups;
    this.#options = options;
    this.#deadline = lifetime.host.now() + (options.timeout ?? CHANGE_TIMEOUT);
  }

  /** A member that only some groups have counts as a learner, because its change is not finished. */
  async list(options: RequestOptions): Promise<Map<string, MemberRole>> {
    const lists = await Promise.all(this.#groups.map((group) => group.list(options)));
    const entries = lists.flatMap((list) => [...list]).sort(([a], [b]) => (a < b ? -1 : 1));
    return new Map(entries.map(([id, role]) => [id, lists.every((list) => list.get(id) === role) ? role : 'learner']));
  }

  async remove(member: string, returns = false): Promise<boolean> {
    for (const group of this.#groups)
      if (await this.#step(group.remove(member, this.#left(), returns))) this.#hasBegun = true;
    return this.#hasBegun;
  }

  async add(member: string, replaces: boolean): Promise<void> {
    mustNotBeReserved(member);
    const { node } = this.#options;
    const isLocal = this.#groups.every((group) => group.canStart(member, node));
    if (!isLocal && !this.#groups.every(({ spansProcesses }) => spansProcesses))
      throw optionInvalid(
        'the handle that adds a member on a thread',
        'the one that start returned',
        'an attached one',
      );
    if (!isLocal && node !== undefined) throw optionInvalid('node', 'absent for a member of another process', node);
    const [first] = this.#groups;
    if (first?.admit !== undefined) return await first.admit(member, { ...this.#options, ...this.#left() }, replaces);
    const role = replaces ? undefined : 'voter';
    const roles: MemberRole[] = [];
    for (const group of isLocal ? [] : this.#groups)
      roles.push((await group.prepareInvitation?.(member, this.#left(), role)) ?? 'voter');
    if (replaces) await this.remove(member, true);
    if (!isLocal) return await this.#step(this.#invite(member, roles));
    for (const group of this.#groups) {
      await this.#step(group.add(member, { ...this.#options, ...this.#left() }, role));
      this.#hasBegun = true;
    }
  }

  /** @param roles the member's role in each group */
  async #invite(member: string, roles: readonly MemberRole[]): Promise<void> {
    const { host, name } = this.#lifetime;
    const hasJoined = async (): Promise<boolean> =>
      (await Promise.all(this.#groups.map((group) => group.list(this.#left())))).every(
        (list, at) => list.get(member) === roles[at],
      ) && !(await Promise.all(this.#groups.map((group) => group.isRunning?.(member)))).includes(false);
    if (await hasJoined()) return;
    this.#hasBegun = true;
    await using invitations = new AsyncDisposableStack();
    for (const group of this.#groups) invitations.use(await invite(host, group.name, member));
    for (const begin = host.now(); ;) {
      const pause = Math.min((host.now() - begin) / 4, POLL_MILLISECONDS_MAX, this.#left().timeout - POLL_MILLISECONDS);
      await host.sleep(Math.max(POLL_MILLISECONDS, Math.floor(pause)));
      try {
        if (await hasJoined()) return;
      } catch (error) {
        if (this.#left().timeout > 0) throw error;
      }
      for (const group of this.#groups) await mustNotHaveDeclined(host, group, member);
      if (this.#left().timeout > POLL_MILLISECONDS) continue;
      const message = `The process '${member}' did not join '${name}' in time. Check that it starts the service, and read its log.`;
      throw serviceError('TROUPE_SERVICE_OUTCOME_UNKNOWN', message, { name, member });
    }
  }

  #left(): RequestOptions & { readonly timeout: number } {
    const { signal } = this.#options;
    return { timeout: Math.max(0, this.#deadline - this.#lifetime.host.now()), ...(signal && { signal }) };
  }

  /** After an earlier step has had an effect, no error may promise that the call had none. */
  #step<T>(step: Promise<T>): Promise<T> {
    return step.catch((error: unknown) => {
      if (!this.#hasBegun || !isTroupeError(error) || error.kind === 'failed' || error.code === OTHER_MACHINE)
        throw error;
      const message = `${error.message} The change is not finished. Repeat the call.`;
      throw new TroupeError(error.code, message, { data: error.data, cause: error, kind: 'outcome-unknown' });
    });
  }
}
