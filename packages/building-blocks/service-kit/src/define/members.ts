/** The members of a service, as one handle sees them. */
import type { NodeId } from '@troupe/protocol';
import { markAsRead, unwrapRejection } from '../ask-member.ts';
import type { Cancel, ClientHost } from '../client-host.ts';
import { serviceError } from '../errors.ts';
import { watchMembers } from '../groups/member-actors.ts';
import type { Lifetime } from '../lifetime.ts';
import { mustRunDefinition } from '../service-handle.ts';
import { MajorityWatch } from './majority-watch.ts';
import type { MemberRef, StatusReply } from './member-core.ts';

/** Services of all definitions share one namespace, so `attach` finds and rejects a service with another definition. */
export const PROTOCOL = 'service';

/** The status of one member of a service. */
export interface MemberStatus<Details> {
  /** The node that runs the member. */
  readonly node: string;
  /** The result of the definition's `status` function. */
  readonly details: Details;
  /** Set if the member has restarted on a crash-stop stack, and so takes no more part in the protocol. */
  readonly hasLeft?: true;
}

/** Identifies the actor definition that runs the members. */
export type DefinitionName = Parameters<typeof mustRunDefinition>[3];

/** @internal Tracks the refs of a service's members, and the order in which requests try them. */
export class Members {
  /** All members. An attached handle learns them from the first status that it receives. */
  listed: readonly NodeId[] | undefined;
  /** The latest ref of each member that has been found. */
  readonly refs: Map<NodeId, MemberRef>;
  /** Present if the core answers only with a majority. */
  majority: MajorityWatch | undefined;
  readonly #host: ClientHost;
  readonly #name: string;
  readonly #listeners = new Set<() => void>();
  /** The member that requests try first. */
  #preferred: NodeId | undefined;

  constructor(
    lifetime: Lifetime,
    definition: DefinitionName,
    refs: ReadonlyMap<NodeId, MemberRef>,
    listed?: readonly NodeId[],
  ) {
    const { host, name } = lifetime;
    mustRunDefinition(host, refs.values(), 'the service', definition);
    this.#host = host;
    this.#name = name;
    this.listed = listed;
    this.refs = new Map(refs);
    this.#preferred = [...refs].find(([, ref]) => !host.isRemote(ref))?.[0];
    const update = (found: Map<NodeId, MemberRef>): void => {
      try {
        mustRunDefinition(host, found.values(), 'the service', definition);
      } catch (err) {
        return host.log.error({ name, err }, 'a service with another definition has taken the name of this handle');
      }
      for (const [id, ref] of found) this.refs.set(id, ref);
      for (const listener of this.#listeners) listener();
    };
    lifetime.onClose(watchMembers(host, { protocol: PROTOCOL, group: name }, update));
  }

  /** Makes calls fail with the cause as soon as too many members have stopped with TROUPE_STATE_DIFFERS. */
  requireMajority(lifetime: Lifetime): void {
    this.majority = new MajorityWatch(lifetime, this);
  }

  /** The known members, with the preferred one first. */
  get inOrder(): NodeId[] {
    const ids = [...this.refs.keys()];
    const first = Math.max(0, ids.indexOf(this.#preferred as NodeId));
    return [...ids.slice(first), ...ids.slice(0, first)];
  }

  /** Returns a member's ref, unless it has not been found or its node is known to be down. */
  reachable(id: NodeId): MemberRef | undefined {
    const ref = this.refs.get(id);
    return ref !== undefined && this.#host.isNodeUp(ref) ? ref : undefined;
  }

  /** Makes later requests try another member first. */
  failed(id: NodeId): void {
    const [first, second] = this.inOrder;
    if (first === id) this.#preferred = second;
  }

  /** Calls `listener` after a member has started or restarted. */
  onChange(listener: () => void): Cancel {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  statusOf(id: NodeId, timeout: number): Promise<MemberStatus<unknown> | Error> {
    return this.ask(id, timeout).then(
      ({ node, status, hasLeft }) => ({ node, details: status, ...(hasLeft && { hasLeft }) }),
      (error: Error) => error,
    );
  }

  /** Asks a member for its status. @throws (rejects) TROUPE_SERVICE_UNAVAILABLE, and the error of the ask */
  async ask(id: NodeId, timeout: number): Promise<StatusReply & { readonly node: string }> {
    const ref = this.reachable(id);
    if (ref === undefined) throw this.unreachable(id);
    try {
      const reply: StatusReply = await this.#host.detached(() => ref.ask.request({ kind: 'status' }, { timeout }));
      this.listed = reply.members;
      return { ...reply, node: ref.node };
    } catch (error) {
      markAsRead(error);
      throw unwrapRejection(error);
    }
  }

  unreachable(member: NodeId): Error {
    const message = `The member ${member} of '${this.#name}' is down or cannot be reached.`;
    return serviceError('TROUPE_SERVICE_UNAVAILABLE', message, { name: this.#name, member });
  }
}
