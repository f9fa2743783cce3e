import { DurableHandle } from '../backup/durable-handle.ts';
import type { Lifetime, LifetimeHost } from '../lifetime.ts';
import type { RequestOptions } from '../request-options.ts';
import { type MemberChanges, memberChanges } from './member-changes.ts';
import type { AddMemberOptions, MemberGroup, MemberRole } from './member-group.ts';
import type { ReplicaComparison } from './replica-comparison.ts';

/** The base of a handle to a service that can run on Raft. */
export abstract class ReplicatedHandle<Status = unknown> extends DurableHandle<Status> implements MemberChanges {
  readonly #changes: MemberChanges;

  constructor(lifetime: Lifetime<LifetimeHost>) {
    super(lifetime);
    // A service without a system has no groups.
    this.#changes = memberChanges(lifetime as Lifetime, () => this.memberGroups());
  }

  listMembers(options?: RequestOptions): Promise<Map<string, MemberRole>> {
    return this.#changes.listMembers(options);
  }

  addMember(member: string, options?: AddMemberOptions): Promise<void> {
    return this.#changes.addMember(member, options);
  }

  removeMember(member: string, options?: RequestOptions): Promise<void> {
    return this.#changes.removeMember(member, options);
  }

  replaceMember(member: string, options?: AddMemberOptions): Promise<void> {
    return this.#changes.replaceMember(member, options);
  }

  /**
   * Compares the members' states at one log index, while commands continue. `system.health` then names a member that
   * differs. The timeout applies to each step.
   *
   * @returns one result for each Raft group of the service
   * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_SERVICE_UNAVAILABLE, TROUPE_SERVICE_CANCELLED, TROUPE_SERVICE_CLOSED,
   * TROUPE_SERVICE_UNSUPPORTED
   */
  async compareReplicas(options?: RequestOptions): Promise<ReplicaComparison[]> {
    const results: ReplicaComparison[] = [];
    for (const group of await this.memberGroups()) if (group.compare) results.push(await group.compare(options));
    return results;
  }

  /** @internal @throws (rejects) TROUPE_SERVICE_UNSUPPORTED */
  protected abstract memberGroups(): Promise<readonly MemberGroup[]>;
}
