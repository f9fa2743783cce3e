/**
 * A view lists the members of a cache and the replicas of each partition. This module derives the next view from the
 * members' reports. It is pure.
 *
 * A write is acknowledged only when every holder of its partition has it. A cache may lose entries but must not return
 * replaced ones, so a copy that may have missed a write is dropped. No tombstones are needed.
 */
import { hashKey, Rendezvous } from '@troupe/hash-ring';
import { assert, assertDefined } from '@troupe/protocol';
import { ARBITER, meetsEveryQuorum, type QuorumSettings } from './quorum.ts';
import type { CacheSettings } from './settings.ts';

export const PARTITIONS = 128;

export const partitionOf = (key: string): number => hashKey(key) % PARTITIONS;

export interface View {
  readonly id: string;
  readonly number: number;
  /** The id of the view in which the whole cache last started empty. */
  readonly lineage: string;
  /** The incarnation of each member. */
  readonly members: ReadonlyMap<string, string>;
  /** By partition. */
  readonly placements: readonly Placement[];
}

export interface Placement {
  /** The number of the view in which the partition last started empty. */
  readonly origin: number;
  /** The members that have every acknowledged write. The first is the primary. */
  readonly holders: readonly string[];
  /** The members that are receiving a copy. They become holders in the next view. */
  readonly learners: readonly string[];
}

/** The names of records, by partition. */
export type Names = Map<number, Set<string>>;

/** The state of a member that has promised to leave its view. */
export interface Report {
  readonly id: string;
  readonly incarnation: string;
  /** Undefined if the member has just started. */
  readonly view: View | undefined;
  /** The partitions that it has received completely as a learner. */
  readonly filled: readonly number[];
  /** The records on which the holders may differ, because a write was in flight. */
  readonly unsettled: Names;
}

/** Whether every replica has its copy. */
export function isReplicated({ placements }: View): boolean {
  return placements.every(({ learners }) => learners.length === 0);
}

export function addName(names: Names, partition: number, name: string): void {
  names.getOrInsertComputed(partition, () => new Set()).add(name);
}

/** Returns the view of the members that have reported, and the records that its primaries must replicate again. */
export function nextView(
  settings: QuorumSettings & Pick<CacheSettings, 'n'>,
  { id, number }: Pick<View, 'id' | 'number'>,
  reports: readonly Report[],
): { readonly view: View; readonly unsettled: Names } {
  const last = lastView(settings, reports);
  const survivors = reports.filter(
    (report) => last?.members.get(report.id) === report.incarnation && report.view?.lineage === last.lineage,
  );
  const ids = reports.map((report) => report.id).filter((member) => member !== ARBITER);
  const placements = targetsOf(settings, ids).map((targets, partition): Placement => {
    const before = last?.placements[partition];
    // A member that has not installed the last view still has its former copy, which is outdated if that view emptied it.
    const isHolder = ({ id, view, filled }: Report): boolean =>
      view?.id === last?.id
        ? before?.holders.includes(id) === true || filled.includes(partition)
        : before?.holders.includes(id) === true && before.origin !== last?.number;
    const holders = survivors.filter(isHolder).map((report) => report.id);
    if (before === undefined || holders.length === 0) return { origin: number, holders: targets, learners: [] };
    const learners = targets.filter((target) => !holders.includes(target));
    if (learners.length === 0) return { origin: before.origin, holders: targets, learners };
    const preferred = [...targets, ...before.holders].filter((member) => holders.includes(member));
    return { origin: before.origin, holders: [...new Set([...preferred, ...holders])], learners };
  });
  for (const { holders, learners } of placements) {
    const isDistinct = new Set([...holders, ...learners]).size === holders.length + learners.length;
    assert(holders.length > 0 && isDistinct, 'a primary and distinct replicas', { holders, learners });
  }
  const unsettled: Names = new Map();
  for (const report of survivors)
    for (const [partition, names] of report.unsettled) for (const name of names) addName(unsettled, partition, name);
  const members = new Map(reports.map((report) => [report.id, report.incarnation]));
  return { view: { id, number, lineage: last?.lineage ?? id, members, placements }, unsettled };
}

/**
 * Returns the latest view, or undefined if a later one may have served. A view serves only with a quorum, so members that
 * meet every quorum include one that knows it. A member that has restarted knows nothing, and does not count.
 */
function lastView(settings: QuorumSettings, reports: readonly Report[]): View | undefined {
  const witnesses = ({ lineage }: View): string[] =>
    reports.filter(({ view }) => view?.lineage === lineage).map(({ id }) => id);
  return reports
    .flatMap(({ view }) => (view !== undefined && meetsEveryQuorum(settings, witnesses(view)) ? [view] : []))
    .toSorted((a, b) => b.number - a.number)[0];
}

/** Returns the wanted replicas of each partition. All members are primary for nearly the same number of partitions. */
function targetsOf({ voters, n }: Pick<CacheSettings, 'voters' | 'n'>, members: readonly string[]): string[][] {
  const ranking = new Rendezvous(members);
  const zones = new Map(voters.map(({ id, zone }) => [id, zone]));
  const loads = new Map<string, number>();
  const loadMax = Math.ceil(PARTITIONS / members.length);
  return Array.from({ length: PARTITIONS }, (_, partition) => {
    const ranked = ranking.preferenceList(String(partition), members.length);
    const primary = assertDefined(
      ranked.find((id) => (loads.get(id) ?? 0) < loadMax),
      'a member below its share of partitions',
    );
    loads.set(primary, (loads.get(primary) ?? 0) + 1);
    const byZone = Map.groupBy([primary, ...ranked], (id) => zones.get(id) ?? `\0${id}`);
    const spread = [...byZone.values()].map(([first]) => first as string);
    return [...new Set([...spread, ...ranked])].slice(0, n);
  });
}
