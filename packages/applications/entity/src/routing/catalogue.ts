/**
 * Decides which host may run which work, from what each host publishes about its code.
 *
 * A type goes to the hosts that list it and meet the most of its *needs*. A need is work that some host was unable to do,
 * such as a handler that it lacks. Until there is one, a new version gets only its usual share of the shards.
 *
 * A shard holds entities of every type. It belongs to a host that no other host surpasses, which *lends* the types that
 * it should not run. Every process computes the same result from the same statuses.
 */

import { type Catalogue, type Choice, choiceAmong, type Member, type Need, usableOf } from './placement.ts';

/** The host that borrows each type, by the id of its catalogue. */
export type Loans = ReadonlyMap<string, string>;

export const typesOf = ({ definitions }: Catalogue): string[] => definitions.map(([type]) => type);

/** Identifies a need. */
export const keyOf = ({ type, handler, version, marker }: Need): string =>
  JSON.stringify([type, handler, version, marker]);

/** Describes the code that a need asks for. */
export function describeNeed({ type, handler, version, marker }: Need): string {
  if (handler !== undefined) return `the handler '${handler}' of ${type}`;
  if (version !== undefined) return `version ${version} of ${type}`;
  return marker === undefined ? `the definition ${type}` : `the operation or version marker ${marker} of ${type}`;
}

export class Placement {
  private readonly hosts: readonly Member[];
  private readonly members: readonly Member[];
  /** The hosts that should run each type. */
  private readonly best = new Map<string, readonly Member[]>();
  private readonly owners: readonly Member[];
  private readonly chooseOwner: Choice;
  private readonly borrowerChoices = new Map<string, Choice>();

  constructor(members: readonly Member[]) {
    this.members = members;
    this.hosts = usableOf(members);
    const needs = Map.groupBy(new Map(this.needs.map((need) => [keyOf(need), need])).values(), ({ type }) => type);
    const listings = this.hosts.flatMap((host) => host.catalogue.definitions.map(([type]) => ({ type, host })));
    for (const [type, listing] of Map.groupBy(listings, (each) => each.type)) {
      const scores = listing.map(({ host }) => needs.get(type)?.filter((need) => this.meets(host, need)).length ?? 0);
      const top = Math.max(...scores);
      this.best.set(
        type,
        listing.flatMap(({ host }, index) => (scores[index] === top ? [host] : [])),
      );
    }
    const contested = [...this.best.values()].filter(({ length }) => length < this.hosts.length);
    const covers = (a: Member, b: Member): boolean => contested.every((best) => best.includes(a) || !best.includes(b));
    this.owners = this.hosts.filter((host) => !this.hosts.some((other) => covers(other, host) && !covers(host, other)));
    this.chooseOwner = choiceAmong(this.owners);
  }

  /** The needs that the hosts have published. */
  get needs(): readonly Need[] {
    return this.members.flatMap(({ needs = [] }) => needs);
  }

  /** Returns the process that should own a shard, given its current owner. */
  ownerOf(shard: number, owner: string | undefined): string | undefined {
    return this.chooseOwner(shard, owner);
  }

  /** Whether a process should own any shards. */
  mayOwn(process: string): boolean {
    return this.owners.some((owner) => owner.process === process);
  }

  /** Returns the types that `owner` should lend in a shard, given its current loans. */
  loansOf(shard: number, owner: string, current?: Loans): Loans {
    const loans = new Map<string, string>();
    for (const [type, best] of this.best) {
      if (best.some(({ process }) => process === owner)) continue;
      const choose = this.borrowerChoices.getOrInsertComputed(type, () => choiceAmong(best));
      const chosen = choose(shard, best.find(({ catalogue }) => catalogue.id === current?.get(type))?.process);
      loans.set(type, best.find(({ process }) => process === chosen)?.catalogue.id as string);
    }
    return loans;
  }

  /** Whether a type has hosts, and the one with this catalogue is not among those that should run it. */
  mustLeave(type: string, catalogue: string): boolean {
    return this.best.get(type)?.every((host) => host.catalogue.id !== catalogue) ?? false;
  }

  /** Whether some host can meet a need. */
  canMeet(need: Need): boolean {
    return this.hosts.some((host) => this.meets(host, need));
  }

  /** Whether a host that cannot host for now, for example because it has lost its store, has the code for a need. */
  canMeetLater(need: Need): boolean {
    return this.members.some((host) => host.cannotHost === true && !host.isLeaving && this.meets(host, need));
  }

  /** Whether the work of a need will leave `process` for a host that can do it. */
  moves(need: Need, process: string): boolean {
    const best = this.best.get(need.type) ?? [];
    return best.every((host) => host.process !== process) && best.some((host) => this.meets(host, need));
  }

  private meets({ catalogue, version: release }: Member, need: Need): boolean {
    const [, version, handlers] = catalogue.definitions.find(([type]) => type === need.type) ?? [];
    if (version === undefined || version < (need.version ?? 0)) return false;
    if (need.handler !== undefined) return handlers?.includes(need.handler) === true;
    // Only a replay shows whether code has a marker, so a host counts until it, or one with its version, has failed.
    const isSameCode = (other: Member): boolean =>
      release === '' ? other.catalogue.id === catalogue.id : other.version === release;
    const hasFailed = ({ needs = [] }: Member): boolean => needs.some((each) => keyOf(each) === keyOf(need));
    return need.marker === undefined || !this.members.some((other) => isSameCode(other) && hasFailed(other));
  }
}
