/**
 * The record of a group, which each member keeps beside its store's origin, and the rules that compare two records.
 *
 * A member stamps its store as it runs, and the others remember its last stamp. A stamp is durable before any other
 * member sees it. A store that lacks a remembered stamp is therefore an older copy, and never the result of a crash.
 */
import type { NodeId } from '@troupe/protocol';
import type { MemberRole } from '../members/member-group.ts';

/** A point in the history of a store. */
export interface Stamp {
  /** Identifies one start of the member. An older copy that starts alone repeats counts, but not runs. */
  readonly run: string;
  readonly count: number;
  /** How far the member had got, in its protocol's terms. */
  readonly position: number;
}

/** An `expected` member is being replaced. It is intended, although the group's configuration may lack it. */
export type Intent = 'expected' | 'member' | 'removed';

/** The last decision about a member. The highest revision wins. */
export interface Decision {
  readonly intent: Intent;
  readonly revision: number;
  /** The role that an unfinished change gives the member. An `expected` member without it becomes a voter. */
  readonly role?: MemberRole;
}

export type ByMember<T> = readonly (readonly [NodeId, T])[];

/** What one member has recorded about its group. */
export interface GroupRecord {
  /** `GROUP/MEMBER`, as in the volume. */
  readonly owner: string;
  /** The machine that has run on this store in the group, with the settings that affect its results. */
  readonly machine?: string | undefined;
  /** The stamps up to this count belong to a replaced store, or to runs that are no longer listed. */
  readonly base: number;
  /** For a store that joined under a release without records: stamps before this position belong to a replaced store. */
  readonly joinedAfter?: number | undefined;
  /** The last stamp of each recent run, oldest first. */
  readonly runs: readonly Stamp[];
  /** The last stamp seen of each member. */
  readonly progress: ByMember<Stamp>;
  readonly intents: ByMember<Decision>;
  /** The members that have shown this store to be an older copy. They may be down at its next start. */
  readonly outdatedBy?: readonly NodeId[] | undefined;
  /** Set while the member catches up from an older copy. Its new stamps no longer show that. */
  readonly isCatchingUp?: true | undefined;
}

export type History = Pick<GroupRecord, 'base' | 'runs' | 'joinedAfter'>;

/** What a process sends to the other processes of its group. */
export interface RecordReport extends Pick<GroupRecord, 'machine' | 'progress' | 'intents'> {
  readonly self: NodeId;
  readonly origin?: string | undefined;
  /** The history of the process's member, once that has passed its checks and has loaded its store. */
  readonly running?: History | undefined;
  /** Whether that member was admitted on an older copy of its store, and is not known to have caught up. */
  readonly isOlderCopy?: boolean;
}

export const NO_HISTORY: History = { base: 0, runs: [] };
/** Beyond this number, the earliest runs are forgotten. */
const RUNS_MAX = 32;
/** Members store and repeat each other's stamps, so a faulty member must not be able to make them large. */
const RUN_LENGTH_MAX = 64;
/** Exceeds the stamps of a former store that only an unreachable member has seen, even if the clock was set back. */
const REPLACEMENT_MARGIN = 1_000_000;

export function hasStamp(history: History, stamp: Stamp): boolean {
  if (stamp.count <= history.base || precedesJoin(history, stamp)) return true;
  return history.runs.some(({ run, count }) => run === stamp.run && count >= stamp.count);
}

export function precedesJoin({ joinedAfter }: History, { position }: Stamp): boolean {
  return typeof joinedAfter === 'number' && position < joinedAfter;
}

/** Returns the history with one more stamp. */
export function stamped({ base, runs }: History, run: string, position: number | undefined): History {
  const last = runs.at(-1);
  const next = { run, count: (last?.count ?? base) + 1, position: position ?? last?.position ?? 0 };
  const all = [...(last?.run === run ? runs.slice(0, -1) : runs), next];
  return { base: all.at(-RUNS_MAX - 1)?.count ?? base, runs: all.slice(-RUNS_MAX) };
}

/** Returns the history of a store that supersedes all earlier stores of its member. */
export function historyAfter(count: number, wall: number): History {
  return { base: Math.max(Math.floor(wall), count + REPLACEMENT_MARGIN), runs: [] };
}

/** Checks the shape of a value from another process. */
export function isReport(value: unknown): value is RecordReport {
  const { self, origin, machine, progress, intents, running } = (value ?? {}) as RecordReport;
  return (
    typeof self === 'string' &&
    isOptionalText(origin) &&
    isOptionalText(machine) &&
    isByMember(progress, isStamp) &&
    isByMember(intents, (each) => typeof each?.intent === 'string' && Number.isSafeInteger(each.revision)) &&
    (running === undefined || (running !== null && isHistory(running)))
  );
}

const isOptionalText = (value: unknown): boolean => value === undefined || typeof value === 'string';

const isStamp = (stamp: Stamp): boolean =>
  typeof stamp?.run === 'string' &&
  stamp.run.length <= RUN_LENGTH_MAX &&
  Number.isSafeInteger(stamp.count) &&
  Number.isFinite(stamp.position);

const isHistory = ({ base, runs }: History): boolean =>
  Number.isSafeInteger(base) && Array.isArray(runs) && runs.every(isStamp);

const isByMember = <T>(entries: ByMember<T>, isValue: (value: T) => boolean): boolean =>
  Array.isArray(entries) &&
  entries.every((each) => Array.isArray(each) && typeof each[0] === 'string' && isValue(each[1]));
