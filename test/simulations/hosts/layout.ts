/** Predicts the owner of each shard, and the hosts that borrow types from it. All releases must agree on these rules. */
import { hashKey } from '@troupe/hash-ring';
import type { AnyType, Release } from './definitions.ts';

export const SHARDS: readonly number[] = Array.from({ length: 256 }, (_, shard) => shard);

export const shardOf = (type: string, key: string): number => hashKey(`${type}/${key}`) % SHARDS.length;

export interface Candidate {
  readonly name: string;
  readonly version: string;
  readonly release: Release;
  readonly types: readonly AnyType[];
  readonly startedAt: number;
}

export interface Assignment {
  readonly owner: string;
  readonly loans: ReadonlyMap<AnyType, string>;
}

/** Returns the host that should have a shard, given the one that has it. */
function choiceAmong(hosts: readonly Candidate[]): (shard: number, current?: string) => string {
  const areNumbers = hosts.every(({ version }) => /^1\.\d+$/.test(version));
  const rankOf = ({ version }: Candidate): number =>
    areNumbers
      ? Number(version.slice(2))
      : Math.min(...hosts.filter((host) => host.version === version).map(({ startedAt }) => startedAt));
  const all = hosts.map(({ name }) => name);
  const newest = hosts.filter((host) => rankOf(host) === Math.max(...hosts.map(rankOf))).map(({ name }) => name);
  return (shard, current) => {
    const winnerOf = (names: readonly string[]): string =>
      names.reduce((a, b) => (hashKey(`${shard}/${b}`) > hashKey(`${shard}/${a}`) ? b : a));
    const stays = current !== undefined && all.includes(current) && !newest.includes(winnerOf(all));
    return stays ? current : winnerOf(newest);
  };
}

export class Layout {
  /** The hosts that should run each type. */
  readonly best = new Map<AnyType, readonly Candidate[]>();
  readonly #chooseOwner: ReturnType<typeof choiceAmong>;
  readonly #chooseBorrower = new Map<AnyType, ReturnType<typeof choiceAmong>>();

  /** @param needs The types for which some host has met work that needs release 2. */
  constructor(hosts: readonly Candidate[], needs: readonly AnyType[]) {
    for (const type of new Set(hosts.flatMap(({ types }) => types))) {
      const listing = hosts.filter(({ types }) => types.includes(type));
      const newer = listing.filter(({ release }) => release === 2);
      const best = needs.includes(type) && newer.length > 0 ? newer : listing;
      this.best.set(type, best);
      this.#chooseBorrower.set(type, choiceAmong(best));
    }
    const runs = (host: Candidate) => new Set(host.types.filter((type) => this.best.get(type)?.includes(host)));
    const surpasses = (a: Candidate, b: Candidate) => runs(a).size > runs(b).size && runs(a).isSupersetOf(runs(b));
    this.#chooseOwner = choiceAmong(hosts.filter((host) => !hosts.some((other) => surpasses(other, host))));
  }

  /** Returns the assignment that a new claim of a shard makes. */
  claim(shard: number, formerOwner: string | undefined): Assignment {
    const owner = this.#chooseOwner(shard, formerOwner);
    return { owner, loans: this.#loansOf(shard, owner) };
  }

  /** Whether a shard needs no new claim. */
  keeps(shard: number, current: Assignment | undefined): boolean {
    if (current === undefined || this.#chooseOwner(shard, current.owner) !== current.owner) return false;
    const loans = this.#loansOf(shard, current.owner, current.loans);
    return loans.size === current.loans.size && loans.entries().every(([type, to]) => current.loans.get(type) === to);
  }

  /** Adds the loans that need no claim: those of types that the owner does not list, to new borrowers. */
  extend(shard: number, current: Assignment, listed: readonly AnyType[]): Assignment {
    const next = { ...current, loans: this.#loansOf(shard, current.owner, current.loans) };
    const isAllowed = (type: AnyType): boolean =>
      current.loans.has(type)
        ? current.loans.get(type) === next.loans.get(type)
        : !listed.includes(type) && current.loans.values().every((to) => to !== next.loans.get(type));
    return this.keeps(shard, next) && [...current.loans.keys(), ...next.loans.keys()].every(isAllowed) ? next : current;
  }

  #loansOf(shard: number, owner: string, current?: Assignment['loans']): Assignment['loans'] {
    const loans = new Map<AnyType, string>();
    for (const [type, choose] of this.#chooseBorrower)
      if (!this.best.get(type)?.some(({ name }) => name === owner)) loans.set(type, choose(shard, current?.get(type)));
    return loans;
  }
}
