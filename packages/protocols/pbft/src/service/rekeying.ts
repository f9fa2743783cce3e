/**
 * Replaces a running replica. It announces its next key, and votes with the old one until a change has listed the next.
 * Only then is its store replaced, which needs no quorum. The next key is in the old store, so a kill loses nothing.
 */
import type { NodeId } from '@troupe/protocol';
import type { Rekeying } from '@troupe/replication/internal';
import type { Lifetime } from '@troupe/service-kit';
import type { Membership } from '../core/membership.ts';
import type { LocalReplicas } from './epochs.ts';
import { CLIENT_ERRORS } from './errors.ts';
import type { MemberReport } from './replica-consent.ts';

interface Group {
  /** The epochs that the handle has verified, oldest first. */
  epochs(): readonly Membership[];
  reportOf(id: NodeId): Promise<MemberReport | undefined>;
}

const POLL_MILLISECONDS = 50;

export class ReplicaRekeying implements Rekeying {
  readonly #lifetime: Lifetime;
  readonly #local: LocalReplicas | undefined;
  readonly #group: Group;
  readonly #finishing = new Map<NodeId, Promise<void>>();

  constructor(lifetime: Lifetime, local: LocalReplicas | undefined, group: Group) {
    this.#lifetime = lifetime;
    this.#local = local;
    this.#group = group;
  }

  async begin(member: NodeId): Promise<void> {
    await this.#local?.makeNextKey(member);
  }

  async finish(member: NodeId, node: string | undefined): Promise<void> {
    const local = this.#local;
    const members = this.#group.epochs().at(-1) as Membership;
    if (!this.#finishing.has(member) && local !== undefined && members.keys.includes(local.nextKeyOf(member) as string))
      this.#finishing.set(
        member,
        this.#replaceStore(local, member, node, members).finally(() => this.#finishing.delete(member)),
      );
    await this.#finishing.get(member);
  }

  isFinishing(member: NodeId): boolean {
    return this.#finishing.has(member);
  }

  /** Finishes the replacements of this process, also those whose calls have ended. */
  finishAll(): void {
    const { host, name } = this.#lifetime;
    for (const member of this.#local?.launcher.running.keys() ?? [])
      this.finish(member, undefined).catch((err: unknown) => {
        if (!this.#lifetime.isClosed)
          host.log.warn({ name, member, err }, 'a replica could not replace its store: call replaceMember');
      });
  }

  joinedIn(member: NodeId): number {
    const epochs = this.#group.epochs();
    const keyIn = ({ nodes, keys }: Membership): string | undefined => keys[nodes.indexOf(member)];
    const before = epochs.findLast((each) => keyIn(each) !== keyIn(epochs.at(-1) as Membership));
    return before === undefined ? 0 : before.epoch + 1;
  }

  async #replaceStore(
    local: LocalReplicas,
    member: NodeId,
    node: string | undefined,
    members: Membership,
  ): Promise<void> {
    const others = members.nodes.filter((id) => id !== member);
    // The handover may need the old store's vote, until a correct replica has it.
    for (; ; await this.#lifetime.host.sleep(POLL_MILLISECONDS)) {
      const reports = await Promise.all(others.map((id) => this.#group.reportOf(id)));
      if (this.#lifetime.isClosed) throw CLIENT_ERRORS.closed();
      if (reports.filter((report) => (report?.epoch ?? 0) >= members.epoch).length > members.faults) break;
    }
    await local.launcher.stop(member);
    await local.join(member, node, members);
    local.onChanged(member);
  }
}
