/**
 * Lends the types that a shard's owner should not run to other hosts, and borrows types from other owners.
 *
 * A borrower writes under the owner's epoch, so the store's fence covers both. Each entity still has one writer in an
 * epoch: the owner fixes its loans when it claims the shard, a loan names one start of one process, and that process
 * accepts it once. Any change of a loan therefore needs a new claim, which fences the former borrower.
 */

import type { Loans, Placement } from '../routing/catalogue.ts';
import type { Lease } from '../routing/protocol.ts';
import type { OpenEntityStore } from '../store/entity-store.ts';
import type { PeerStatus } from './actors.ts';
import type { LocalShards } from './local-shards.ts';
import type { Peers } from './peers.ts';

type Offer = NonNullable<PeerStatus['lent']>[number];

const isSame = (a: Loans, b: Loans | undefined): boolean =>
  a.size === (b?.size ?? 0) && a.entries().every(([type, to]) => b?.get(type) === to);

export class Lending {
  private readonly local: LocalShards;
  private readonly store: OpenEntityStore;
  private readonly peers: Peers;
  private readonly id: string;
  /** The epoch of each shard's last loan that this process has accepted, or that was recalled. */
  private readonly accepted = new Map<number, number>();
  private accepting: Promise<unknown> | undefined = undefined;

  /** @param id The id of this process's catalogue. */
  constructor(local: LocalShards, store: OpenEntityStore, peers: Peers, id: string) {
    this.local = local;
    this.store = store;
    this.peers = peers;
    this.id = id;
  }

  /** The loans of this process's shards. */
  get lent(): Offer[] {
    const offers = new Map<string, Offer & { readonly leases: Lease[] }>();
    for (const [shard, { epoch, lent }] of this.local.owned)
      for (const [to, types] of lent === undefined
        ? []
        : Map.groupBy(lent.keys(), (type) => lent.get(type) as string)) {
        const offer = offers.get(`${to} ${types}`) ?? { to, types, leases: [] };
        offer.leases.push([shard, epoch]);
        offers.set(`${to} ${types}`, offer);
      }
    return [...offers.values()];
  }

  /** The loans that this process no longer serves, although their owners still list them. */
  get returned(): Lease[] {
    const isReturned = ([shard, epoch]: Lease): boolean =>
      this.accepted.get(shard) === epoch && this.local.owned.get(shard)?.epoch !== epoch;
    return this.accepting === undefined ? this.offers.flatMap(({ leases }) => leases.filter(isReturned)) : [];
  }

  /** Returns this process's shards that need a new claim, because their loans must change or were returned. */
  outdated(placement: Placement): number[] {
    const returned = new Set(this.peers.all.flatMap(({ status }) => status.returned?.map(String) ?? []));
    const isOutdated = (shard: number, epoch: number, lent: Loans | undefined): boolean =>
      returned.has(`${[shard, epoch]}`) || !isSame(placement.loansOf(shard, this.peers.process, lent), lent);
    return [...this.local.owned].flatMap(([shard, { epoch, lent, borrowed }]) =>
      borrowed === undefined && isOutdated(shard, epoch, lent) ? [shard] : [],
    );
  }

  /** Starts to serve the new loans to this process. Resolves with whether there were any. */
  async accept(): Promise<boolean> {
    const { local, accepted, store } = this;
    const isNew = ([shard, epoch]: Lease): boolean => epoch > (accepted.get(shard) ?? 0) && !local.owned.has(shard);
    if (local.awaitsWorker || !this.offers.some(({ leases }) => leases.some(isNew))) return false;
    // The first claim reads the store's identity.
    await store.claim([]);
    const loans = new Map<number, readonly string[]>();
    for (const { leases, types } of this.offers)
      for (const [shard, epoch] of leases.filter(isNew)) {
        accepted.set(shard, epoch);
        loans.set(shard, types);
      }
    const leases = Array.from(loans.keys(), (shard): Lease => [shard, accepted.get(shard) as number]);
    store.onBorrowed?.([...loans.keys()]);
    this.accepting = local.assign(leases, store.identity, (shard) => ({ borrowed: loans.get(shard) }));
    await this.accepting.finally(() => (this.accepting = undefined));
    return true;
  }

  /** Stops serving loans, and resolves when their changes are saved. */
  async giveBack(leases: readonly Lease[]): Promise<void> {
    const { local, accepted } = this;
    for (const [shard, epoch] of leases) accepted.set(shard, Math.max(epoch, accepted.get(shard) ?? 0));
    await this.accepting;
    const isHeld = ([shard, epoch]: Lease): boolean => local.owned.get(shard)?.epoch === epoch;
    await local.releaseAll(leases.filter(isHeld).map(([shard]) => shard));
  }

  /** Asks the borrowers of these shards to stop, so that the next claim makes none of their calls fail. */
  async recall(shards: readonly number[], timeout: number): Promise<void> {
    const { local, peers } = this;
    const recalls = peers.all.flatMap(({ ref, status: { catalogue }, isInContact }) => {
      const isLent = (shard: number): boolean =>
        (local.owned.get(shard)?.lent?.values() ?? []).some((to) => to === catalogue?.id);
      const leases = isInContact ? shards.filter(isLent).map(local.leaseOf) : [];
      return leases.length === 0 ? [] : [peers.unlessGone(ref, ref.ask.changed({ op: 'recall', leases }, { timeout }))];
    });
    await Promise.allSettled(recalls);
  }

  private get offers(): Offer[] {
    return this.peers.all.flatMap(({ status }) => status.lent?.filter(({ to }) => to === this.id) ?? []);
  }
}
