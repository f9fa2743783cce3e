/**
 * Claims shards from the store, except those that a process out of contact may be serving.
 *
 * An epoch in the store that this process has never seen was claimed by a process that it does not hear from. If this
 * process is the one that is cut off, its claim would make that process's calls fail, again and again.
 */

import type { BareKernel } from '@troupe/actors/host';
import type { Lease } from '../routing/protocol.ts';
import type { EntityStore } from '../store/entity-store.ts';
import type { Peers } from './peers.ts';

/** How long a shard is left to an unknown process that has taken it from this one, in milliseconds. */
const CONTESTED_PAUSE = 30_000;

export class Claims {
  private readonly kernel: BareKernel;
  private readonly store: EntityStore;
  private readonly peers: Peers | undefined;
  /** The epoch of this process's last claim of each shard. */
  private readonly claimed = new Map<number, number>();
  private readonly fencedAt = new Map<number, number>();

  constructor(kernel: BareKernel, store: EntityStore, peers: Peers | undefined) {
    this.kernel = kernel;
    this.store = store;
    this.peers = peers;
  }

  /** Resolves with the leases of the shards that could be claimed. @throws (rejects) the errors of the store */
  async claim(wanted: readonly number[]): Promise<Lease[]> {
    const shards = await this.uncontested(wanted);
    const epochs = shards.length === 0 ? [] : await this.store.claim(shards);
    const leases = shards.map((shard, index): Lease => [shard, epochs[index] as number]);
    for (const [shard, epoch] of leases) this.claimed.set(shard, epoch);
    return leases;
  }

  onFenced(leases: readonly Lease[]): void {
    for (const [shard] of leases) this.fencedAt.set(shard, this.kernel.timers.now());
  }

  private async uncontested(shards: readonly number[]): Promise<readonly number[]> {
    const { peers } = this;
    if (peers === undefined) return shards;
    const { areInContact, hasGivenUp } = peers;
    const since = this.kernel.timers.now() - CONTESTED_PAUSE;
    // Without a view, both sides of a partition may have given up the other.
    const isInDoubt = (shard: number): boolean =>
      !areInContact || (hasGivenUp && (this.fencedAt.get(shard) ?? since) > since);
    if (!shards.some(isInDoubt)) return shards;
    const epochs = await this.store.epochs(shards);
    const lastSeen = (shard: number): number => Math.max(this.claimed.get(shard) ?? 0, peers.epochs.get(shard) ?? 0);
    return shards.filter((shard, index) => !isInDoubt(shard) || (epochs[index] as number) <= lastSeen(shard));
  }
}
