import type { RingMember } from './members.ts';

/**
 * Orders the members for a position on the ring. Round 0 holds the first member of each zone in clockwise order, round 1
 * the second of each zone, and so on. A shorter list is therefore always a prefix of a longer one.
 */
export class PreferenceOrder {
  readonly #members: readonly RingMember[];
  readonly #owners: Uint32Array;
  /** The number of members in each complete round. */
  readonly #roundSizes: number[] = [];

  /** @param owners the member index of each token, in clockwise order */
  constructor(members: readonly RingMember[], owners: Uint32Array) {
    this.#members = members;
    this.#owners = owners;
    const perZone = new Map<string, number>();
    for (const owner of new Set(owners)) {
      const round = nextRound(members[owner] as RingMember, perZone);
      this.#roundSizes[round] = (this.#roundSizes[round] ?? 0) + 1;
    }
  }

  /** Returns the ids of up to `count` distinct members, starting at the token with index `first`. */
  from(first: number, count: number): string[] {
    const owners = this.#owners;
    const seen = new Set<number>();
    const perZone = new Map<string, number>();
    const rounds = this.#roundSizes.map((): string[] => []);
    for (let step = 0; step < owners.length; step++) {
      const owner = owners[(first + step) % owners.length] as number;
      if (seen.has(owner)) continue;
      seen.add(owner);
      const member = this.#members[owner] as RingMember;
      rounds[nextRound(member, perZone)]?.push(member.id);
      if (seen.size >= count && this.#settled(rounds) >= count) break;
    }
    return rounds.flat().slice(0, count);
  }

  /** Counts the members whose rank cannot change: those up to the end of the first incomplete round. */
  #settled(rounds: readonly string[][]): number {
    let settled = 0;
    for (const [index, round] of rounds.entries()) {
      settled += round.length;
      if (round.length !== this.#roundSizes[index]) break;
    }
    return settled;
  }
}

function nextRound({ zone }: RingMember, perZone: Map<string, number>): number {
  if (zone === undefined) return 0;
  const round = perZone.get(zone) ?? 0;
  perZone.set(zone, round + 1);
  return round;
}
