/** A member's view of the cluster, with the partition detector and role failover that are derived from it. */
import type { NodeId } from '@troupe/protocol';
import { isSameRecord, type Member, type MemberStatus, oldestOf } from './member.ts';

/** The number of partitions that a view remembers. Older ones are dropped. */
export const PARTITION_HISTORY_MAX = 64;

/** A period in which some members were unreachable. A crashed member looks the same as one behind a partition. */
export interface Partition {
  readonly detectedAt: number;
  /** Null until each unreachable member has returned or been removed. */
  readonly healedAt: number | null;
  /** Every member that failed during the period. */
  readonly unreachable: readonly NodeId[];
}

/** An immutable snapshot of the cluster, as one member sees it. */
export interface View {
  /** All known members, sorted by id. */
  readonly members: readonly Member[];
  /** False while the observing member is joining, has left, or is on the losing side of a split. */
  readonly serving: boolean;
  /** For each role, its oldest member that is active or suspect. Empty while `serving` is false. */
  readonly holders: ReadonlyMap<string, NodeId>;
  /** Oldest first. */
  readonly partitions: readonly Partition[];
}

/** A difference between two successive views. */
export type MembershipEvent =
  | { readonly kind: 'member'; readonly member: Member; readonly previous: MemberStatus | null }
  | { readonly kind: 'detected' | 'healed'; readonly partition: Partition }
  | { readonly kind: 'serving' | 'fenced' }
  | {
      readonly kind: 'failover';
      readonly role: string;
      readonly holder: NodeId | null;
      readonly previous: NodeId | null;
    };

/** The view before any member is known. */
export const EMPTY_VIEW: View = { members: [], serving: false, holders: new Map(), partitions: [] };

/** Returns the view that follows `before`. `members` must be sorted by id. */
export function nextView(before: View, members: readonly Member[], serving: boolean, now: number): View {
  const holders = holdersOf(serving ? members : []);
  return { members, serving, holders, partitions: nextPartitions(before.partitions, members, now) };
}

/** Lists the events that lead from one view to the next. */
export function eventsBetween(before: View, after: View): MembershipEvent[] {
  const events: MembershipEvent[] = [];
  let index = 0;
  for (const member of after.members) {
    while (index < before.members.length && (before.members[index] as Member).id < member.id) index++;
    const known = before.members[index];
    if (known?.id !== member.id) events.push({ kind: 'member', member, previous: null });
    else if (!isSameRecord(known, member)) events.push({ kind: 'member', member, previous: known.status });
  }
  const partition = after.partitions.at(-1);
  if (partition !== undefined && isPartitioned(before.partitions) !== isPartitioned(after.partitions))
    events.push({ kind: partition.healedAt === null ? 'detected' : 'healed', partition });
  if (before.serving !== after.serving) events.push({ kind: after.serving ? 'serving' : 'fenced' });
  for (const role of new Set([...before.holders.keys(), ...after.holders.keys()])) {
    const previous = before.holders.get(role) ?? null;
    const holder = after.holders.get(role) ?? null;
    if (holder !== previous) events.push({ kind: 'failover', role, holder, previous });
  }
  return events;
}

/** A suspect keeps its role, so that a false suspicion causes no failover. */
function holdersOf(members: readonly Member[]): Map<string, NodeId> {
  const candidates = members.filter(({ role, status }) => role !== '' && (status === 'active' || status === 'suspect'));
  const holders = new Map<string, NodeId>();
  for (const [role, group] of Map.groupBy(candidates, ({ role }) => role)) {
    const oldest = oldestOf(group);
    if (oldest !== undefined) holders.set(role, oldest.id);
  }
  return holders;
}

function isPartitioned(history: readonly Partition[]): boolean {
  return history.at(-1)?.healedAt === null;
}

function nextPartitions(history: readonly Partition[], members: readonly Member[], now: number): readonly Partition[] {
  // A member that has never been seen may just be slow to start.
  const failed = members
    .filter(({ status, incarnation }) => status === 'failed' && incarnation > 0)
    .map(({ id }) => id);
  if (!isPartitioned(history)) {
    if (failed.length === 0) return history;
    return [...history.slice(1 - PARTITION_HISTORY_MAX), { detectedAt: now, healedAt: null, unreachable: failed }];
  }
  const { detectedAt, unreachable } = history.at(-1) as Partition;
  const healedAt = failed.length === 0 ? now : null;
  return history.with(-1, { detectedAt, healedAt, unreachable: [...new Set([...unreachable, ...failed])] });
}
