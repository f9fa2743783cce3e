import { checkCount, checkKey, noMembers } from './arguments.ts';
import { fnv1a, hashKey, mix } from './hash.ts';
import { type RingMember, sortedMembers, type WeightedMember } from './members.ts';

/**
 * Weighted rendezvous (highest random weight) hashing. Each member gets a score for the key, and the highest score wins.
 * It spreads keys more evenly than a ring and needs no table, but a lookup takes one step per member. Zones are ignored.
 *
 * @paper Thaler and Ravishankar, "Using Name-Based Mappings to Increase Hit Rates" (1998)
 * @paper Schindelhauer and Schomaker, "Weighted Distributed Hash Tables" (2005), the logarithmic method
 * @example
 * new Rendezvous(['a', { id: 'b', weight: 3 }]).get('user:42');
 */
export class Rendezvous {
  /** The members, sorted by id. */
  readonly members: readonly WeightedMember[];
  readonly #hashes: Int32Array;
  readonly #isWeighted: boolean;

  /** @throws TROUPE_RING_ARGUMENT, TROUPE_RING_DUPLICATE_MEMBER */
  constructor(members: Iterable<string | RingMember>) {
    this.members = sortedMembers(members);
    this.#hashes = Int32Array.from(this.members, ({ id }) => hashKey(id));
    this.#isWeighted = this.members.some(({ weight }) => weight !== this.members[0]?.weight);
  }

  /**
   * Returns the id of the member with the highest score for the key. The lowest id wins a tie.
   *
   * @throws TROUPE_RING_EMPTY if there are no members
   */
  get(key: string): string {
    checkKey(key);
    if (this.members.length === 0) throw noMembers();
    const hash = fnv1a(key);
    let best = 0;
    let bestScore = -1;
    for (let index = 0; index < this.#hashes.length; index++) {
      const score = this.#score(hash, index);
      if (score <= bestScore) continue;
      best = index;
      bestScore = score;
    }
    return (this.members[best] as WeightedMember).id;
  }

  /** Returns the `count` members with the highest scores for the key, or all members if there are fewer. */
  preferenceList(key: string, count: number): string[] {
    checkKey(key);
    checkCount('the number of replicas', count);
    const hash = fnv1a(key);
    const scored = this.members.map(({ id }, index) => ({ id, score: this.#score(hash, index) }));
    scored.sort((a, b) => b.score - a.score);
    return scored.slice(0, count).map(({ id }) => id);
  }

  #score(keyHash: number, index: number): number {
    const draw = mix(keyHash ^ (this.#hashes[index] as number)) >>> 0;
    // The weighted score grows with the draw, so equal weights give the same order without the logarithm.
    if (!this.#isWeighted) return draw;
    return -(this.members[index] as WeightedMember).weight / Math.log((draw + 0.5) / 2 ** 32);
  }
}

/**
 * Returns a function that gives a member's unweighted score for the key, from `hashKey(id)`. It ranks members as
 * {@link Rendezvous} does, and suits callers whose member list changes between lookups.
 */
export function rendezvousScorer(key: string): (memberHash: number) => number {
  checkKey(key);
  const keyHash = fnv1a(key);
  return (memberHash) => mix(keyHash ^ memberHash) >>> 0;
}
