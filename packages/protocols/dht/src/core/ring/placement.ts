/** Maps keys to partitions and partitions to members. Partitions are fixed, equal hash ranges (Dynamo §6.2, strategy 3). */
import { HashRing, hashKey } from '@troupe/hash-ring';
import { assert, type NodeId } from '@troupe/protocol';
import type { Layout, Ring, RingMember } from './ring.ts';

/** The members that store one partition. */
export interface Replicas {
  /** The current owners in order of preference, without those that have lost their data. */
  readonly owners: readonly NodeId[];
  /** The owners after the transition, or `null` if the transition does not affect this partition. */
  readonly next: readonly NodeId[] | null;
  /** The members of both lists. */
  readonly holders: readonly NodeId[];
  /** The members that take hints for unreachable owners, in order of preference. */
  readonly fallbacks: readonly NodeId[];
}

const POSITIONS = 2 ** 32;

/** Returns the partition of a key. */
export function partitionOf({ partitions }: Layout, key: string): number {
  return rangeOf(hashKey(key), partitions);
}

/** Returns which of `count` equal ranges contains a hash. */
export function rangeOf(hash: number, count: number): number {
  return Math.floor((hash * count) / POSITIONS);
}

/** Returns the replicas of every partition, indexed by partition. Compute this once for each ring. */
export function placementOf({ layout, members, next, lost }: Ring): Replicas[] {
  const before = hashRingOf(members, layout);
  const after = next === null ? before : hashRingOf(next, layout);
  return Array.from({ length: layout.partitions }, (_, partition) => {
    const position = Math.floor((partition * POSITIONS) / layout.partitions);
    const listed = before.preferenceListAt(position, layout.n) as readonly NodeId[];
    const order = after.preferenceListAt(position, 2 * layout.n + 1) as readonly NodeId[];
    const owners = listed.filter((id) => !lost.includes(id));
    const future = order.slice(0, layout.n);
    const holders = [...new Set([...owners, ...future])];
    // Several virtual nodes of one member count once (Dynamo §4.3).
    assert(areDistinct(listed) && areDistinct(order), 'the replicas of a partition to be distinct', { partition });
    const isUnchanged =
      owners.length === listed.length && holders.length === owners.length && future.length === owners.length;
    return {
      owners,
      next: isUnchanged ? null : future,
      holders,
      fallbacks: order.filter((id) => !holders.includes(id)),
    };
  });
}

/** Returns the partitions of which every owner has lost its data. */
export function lostPartitionsOf(placement: readonly Replicas[]): number[] {
  return placement.flatMap(({ owners }, partition) => (owners.length === 0 ? [partition] : []));
}

const areDistinct = (ids: readonly NodeId[]): boolean => ids.every((id, at) => ids.indexOf(id) === at);

function hashRingOf(members: readonly RingMember[], { points }: Layout): HashRing {
  const weighted = members.map(({ id, weight, zone }) => (zone === null ? { id, weight } : { id, weight, zone }));
  return new HashRing(weighted, { points });
}
