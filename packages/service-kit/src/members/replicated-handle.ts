import { DurableHandle } from '../backup/durable-handle.ts';
import type { Lifetime, LifetimeHost } from '../lifetime.ts';
import type { RequestOptions } from '../request-options.ts';
import { type MemberChanges, memberChanges } from './member-changes.ts';
import type { AddMemberOptions, MemberGroup, MemberRole } from './member-group.ts';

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

  /** @internal @throws (rejects) TROUPE_SERVICE_UNSUPPORTED */
  protected abstract memberGroups(): Promise<readonly MemberGroup[]>;
}
