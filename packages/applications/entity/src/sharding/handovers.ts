/** Finds the shards that this process should get from its peers, asks for them, and answers the same requests. */

import type { BareKernel } from '@troupe/actors/host';
import { type Threshold, threshold } from '@troupe/protocol/internal';
import { type Placement, typesOf } from '../routing/catalogue.ts';
import { ALL_SHARDS } from '../routing/placement.ts';
import type { Moving } from '../routing/protocol.ts';
import type { PeerStatus } from './actors.ts';
import type { Lending, Outdated } from './lending.ts';
import type { LocalShards } from './local-shards.ts';
import type { Peers } from './peers.ts';

/** The most shards that move concurrently to balance the load. */
export const MOVES_MAX: Threshold = threshold('entity.coordinator.movesMax', 8, [2, 4]);
/** The time that a node or peer gets to answer, beyond its handoff, in milliseconds. */
export const GRACE = 1_000;
/** How long work that has a host waits for the running handlers of other types in its shard, in milliseconds. */
const POSTPONE_MAX = 10_000;

/** A shard that this process should own, with the process that owns it now. */
export interface Wanted {
  readonly shard: number;
  readonly owner: string | undefined;
}

type Move = PeerStatus['handedOver'][number];

export class Handovers {
  readonly lending: Lending;
  private readonly kernel: BareKernel;
  private readonly local: LocalShards;
  private readonly peers: Peers;
  /** The time that a peer gets to release shards. */
  private readonly timeout: number;
  private recent: (Move & { readonly until: number })[] = [];
  /** The shards that are reserved for their next claimant. */
  private readonly reserved = new Map<number, Move>();
  /** When each shard's loans began to need an urgent change. */
  private urgentSince = new Map<number, number>();

  constructor(kernel: BareKernel, local: LocalShards, peers: Peers, lending: Lending, handoffTimeout: number) {
    this.kernel = kernel;
    this.local = local;
    this.peers = peers;
    this.lending = lending;
    this.timeout = 2 * handoffTimeout + 2 * GRACE;
  }

  /** The shards that have been released for a process to claim, which may be this one. */
  get handedOver(): PeerStatus['handedOver'] {
    const now = this.kernel.timers.now();
    this.recent = this.recent.filter(({ until }) => until > now);
    return [...this.recent, ...this.reserved.values().filter(({ lease: [shard] }) => !this.local.owns(shard))];
  }

  /** Stops serving the shards for which a peer has a higher epoch. */
  async dropReplaced(): Promise<void> {
    const { local } = this;
    const owners = this.peers.owners();
    const isReplaced = (shard: number): boolean =>
      (owners.get(shard)?.epoch ?? 0) > (local.owned.get(shard)?.epoch ?? Number.POSITIVE_INFINITY);
    await local.releaseAll(ALL_SHARDS.filter(isReplaced));
  }

  /** Returns the shards that this process should own but does not. */
  wanted(placement: Placement): Wanted[] {
    const { local, peers } = this;
    // A peer that has not answered yet may own any shard, and a claim would make its calls fail.
    if (!peers.haveAnswered) return [];
    const owners = peers.owners(this.handedOver);
    return ALL_SHARDS.filter((shard) => !local.owns(shard))
      .map((shard) => ({ shard, owner: owners.get(shard)?.process }))
      .filter(({ shard, owner }) => placement.ownerOf(shard, owner) === peers.process);
  }

  /** Asks one peer after another for a few shards, and returns the first that are released. */
  async request(wanted: readonly Wanted[], placement: Placement): Promise<readonly number[]> {
    const { peers, timeout } = this;
    for (const { ref, status } of peers.all) {
      // Calls are waiting for the shards of a peer that should have none.
      const shards = wanted
        .flatMap(({ shard, owner }) => (owner === status.process ? [shard] : []))
        .slice(0, placement.mayOwn(status.process) ? MOVES_MAX.value : undefined);
      if (shards.length === 0) continue;
      const answer = ref.ask.release({ to: peers.process, shards }, { timeout });
      const released = (await peers.unlessGone(ref, answer).catch(() => undefined)) ?? [];
      if (released.length > 0) return shards.filter((shard) => released.includes(shard));
    }
    return [];
  }

  /** Releases some of the shards that should belong to the process `to`, and resolves with them. */
  async grant(
    to: string,
    shards: readonly number[],
    placement: Placement,
    canHost: boolean,
  ): Promise<readonly number[]> {
    const { local, peers } = this;
    const theirs = shards.filter((shard) => local.owns(shard) && placement.ownerOf(shard, peers.process) === to);
    const taker = peers.all.find(({ status }) => status.process === to);
    const moving = canHost && taker ? typesOf(taker.status.catalogue) : undefined;
    return await this.reserve(to, theirs, async (free) => {
      const released = await this.releaseSome(free, moving);
      const until = this.kernel.timers.now() + GRACE;
      for (const shard of released) this.recent.push({ ...(this.reserved.get(shard) as Move), until });
      return released;
    });
  }

  /**
   * Calls `move` with those of the shards that are not moving already, and reserves them for the process `to` meanwhile.
   * A released shard must have one claimant. A second claim would fence the first, and make its calls fail.
   */
  async reserve<T>(to: string, shards: readonly number[], move: (free: readonly number[]) => Promise<T>): Promise<T> {
    const { local, reserved } = this;
    const free = shards.filter((shard) => !reserved.has(shard));
    const moves = new Map(free.filter(local.owns).map((shard) => [shard, { to, lease: local.leaseOf(shard) }]));
    for (const [shard, each] of moves) reserved.set(shard, each);
    try {
      return await move(free);
    } finally {
      for (const [shard, each] of moves) if (reserved.get(shard) === each) reserved.delete(shard);
    }
  }

  /** Lets the peers take the shards that this process is claiming again. Without its store, that claim may never end. */
  cancelOwnReservations(): void {
    for (const [shard, { to }] of this.reserved) if (to === this.peers.process) this.reserved.delete(shard);
  }

  /** Like that of `LocalShards`, but it first recalls the loans. Their calls then wait, so all these shards are released. */
  async releaseSome(candidates: readonly number[], moving?: Moving): Promise<readonly number[]> {
    const { local } = this;
    const shards = await local.movable(candidates, moving);
    if (!shards.some((shard) => local.owned.get(shard)?.lent !== undefined))
      return await local.releaseSome(shards, moving);
    return await local.releaseAll(await this.lending.recall(shards, this.timeout, moving), moving);
  }

  /** Returns the shards to claim again next. Those that have been postponed for too long move in any case. */
  nextClaims(outdated: readonly Outdated[]): [shards: number[], moving: Moving] {
    const now = this.kernel.timers.now();
    const urgent = outdated.filter(({ isUrgent }) => isUrgent);
    this.urgentSince = new Map(urgent.map(({ shard }) => [shard, this.urgentSince.get(shard) ?? now]));
    const overdue = [...this.urgentSince].flatMap(([shard, since]) => (now - since >= POSTPONE_MAX ? [shard] : []));
    if (overdue.length > 0) return [overdue, undefined];
    return [outdated.map(({ shard }) => shard), [...new Set(outdated.flatMap(({ moving }) => moving))]];
  }
}
