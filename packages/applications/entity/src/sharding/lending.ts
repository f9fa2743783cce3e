/**
 * Lends the types that a shard's owner should not run to other hosts, and borrows types from other owners.
 *
 * A borrower writes under the owner's epoch, so the store's fence covers both. Each entity still has one writer in an
 * epoch: the owner lends only types that it has not run in that epoch, a loan names one start of one process, and that
 * process accepts it once. Ending a loan therefore needs a new claim, which fences the former borrower.
 */

import type { Loans, Placement } from '../routing/catalogue.ts';
import type { Lease, Moving } from '../routing/protocol.ts';
import type { OpenEntityStore } from '../store/entity-store.ts';
import type { PeerStatus } from './actors.ts';
import type { LocalShards } from './local-shards.ts';
import type { Peers } from './peers.ts';

const NO_LOANS: Loans = new Map();

type Offer = NonNullable<PeerStatus['lent']>[number];

/** A shard whose loans must change, or were returned. */
export interface Outdated {
  readonly shard: number;
  readonly loans: Loans;
  readonly moving: readonly string[];
  /** Whether the work of some type waits for the change. */
  readonly isUrgent: boolean;
  /** Whether it only gives types that this process does not list to new borrowers, which needs no claim. */
  readonly isAddition: boolean;
}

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

  /** @param listed The types that this process lists. */
  outdated(placement: Placement, listed: readonly string[]): Outdated[] {
    const returned = new Set(this.peers.all.flatMap(({ status }) => status.returned?.map(String) ?? []));
    return [...this.local.owned].flatMap(([shard, { epoch, lent = NO_LOANS, borrowed }]) => {
      if (borrowed !== undefined) return [];
      const loans = placement.loansOf(shard, this.peers.process, lent);
      const moving = [...lent.keys(), ...loans.keys()].filter((type) => lent.get(type) !== loans.get(type));
      const isReturned = returned.has(`${[shard, epoch]}`);
      if (moving.length === 0 && !isReturned) return [];
      const isStranded = (type: string): boolean => placement.mustLeave(type, lent.get(type) ?? this.id);
      const isNew = (type: string): boolean =>
        !lent.has(type) && !listed.includes(type) && lent.values().every((to) => to !== loans.get(type));
      const isUrgent = (isReturned && loans.size > 0) || moving.some(isStranded);
      return [{ shard, loans, moving, isUrgent, isAddition: !isReturned && moving.every(isNew) }];
    });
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

  /** Stops serving loans, and resolves when their changes are saved, with the shards that must not move yet. */
  async giveBack(leases: readonly Lease[], moving: Moving): Promise<number[]> {
    const { local, accepted } = this;
    for (const [shard, epoch] of leases) accepted.set(shard, Math.max(epoch, accepted.get(shard) ?? 0));
    await this.accepting;
    const isHeld = ([shard, epoch]: Lease): boolean => local.owned.get(shard)?.epoch === epoch;
    const held = (): number[] => leases.filter(isHeld).map(([shard]) => shard);
    await local.releaseAll(await local.movable(held(), moving), moving);
    return moving === undefined ? [] : held();
  }

  /** Asks the borrowers to stop, so that the next claim makes none of their calls fail. Resolves with the freed shards. */
  async recall(shards: readonly number[], timeout: number, moving: Moving): Promise<number[]> {
    const { local, peers } = this;
    const recalls = peers.all.flatMap(({ ref, status: { catalogue }, isInContact }) => {
      const isLent = (shard: number): boolean =>
        (local.owned.get(shard)?.lent?.values() ?? []).some((to) => to === catalogue.id);
      const leases = isInContact ? shards.filter(isLent).map(local.leaseOf) : [];
      return leases.length === 0
        ? []
        : [peers.unlessGone(ref, ref.ask.changed({ op: 'recall', leases, moving }, { timeout }))];
    });
    const kept = (await Promise.all(recalls.map((recall) => recall.catch(() => [])))).flat();
    return shards.filter((shard) => !kept.includes(shard));
  }

  private get offers(): Offer[] {
    return this.peers.all.flatMap(({ status }) => status.lent?.filter(({ to }) => to === this.id) ?? []);
  }
}
