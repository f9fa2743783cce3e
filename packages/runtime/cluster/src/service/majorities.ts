/** Finds the groups of a cluster that lack members, from what each process sees of the groups that it has started. */

import type { Kernel } from '@troupe/actors';
import { inspectNodes } from '@troupe/actors/host';
import { compareIds } from '@troupe/protocol';
import { isFields } from './broker/records.ts';

/** A group that has fewer available members than it needs. */
export interface GroupWithoutMajority {
  /** The protocol, such as `raft`. */
  readonly protocol: string;
  /** The name of the group. */
  readonly name: string;
  /** Set if all members run on the threads of this one process. */
  readonly process?: string;
  /** The members that count towards the majority. */
  readonly members: readonly string[];
  /** Those of them that answer and can store data. */
  readonly available: readonly string[];
  /** How many of them the group needs. */
  readonly quorum: number;
}

/** One process's view of a group. */
export type Majority = GroupWithoutMajority;

/** Returns this process's view of its groups, within `timeout` milliseconds. */
export async function majoritiesOf(kernel: Kernel, process: string, timeout: number): Promise<Majority[]> {
  const nodes = await inspectNodes(kernel, timeout, Infinity, false);
  return [...nodes.values()]
    .flatMap(({ parts }) => parts)
    .flatMap(({ kind: protocol = '', name, group }) => {
      // No other process reports a group on threads, so it matters only if it has no majority.
      if (group?.quorum === undefined || (group.hasMajority === true && !group.isClustered)) return [];
      const { members, available, quorum, isClustered } = group;
      return { protocol, name, ...(!isClustered && { process }), members, available, quorum };
    });
}

/** Keeps the valid entries of another process's report. */
export function readMajorities(given: unknown): Majority[] {
  const isNames = (list: unknown): list is string[] =>
    Array.isArray(list) && list.every((id) => typeof id === 'string');
  return (Array.isArray(given) ? given.filter(isFields) : []).flatMap((fields) => {
    const { protocol, name, process, members, available, quorum } = fields;
    if (typeof protocol !== 'string' || typeof name !== 'string' || typeof quorum !== 'number') return [];
    if (!isNames(members) || !isNames(available)) return [];
    return { protocol, name, ...(typeof process === 'string' && { process }), members, available, quorum };
  });
}

/** A process that has just started may not have found the others yet, so the best view of each group counts. */
export function bestViews(views: readonly Majority[]): Majority[] {
  const spare = ({ available, quorum }: Majority): number => available.length - quorum;
  const groups = Map.groupBy(views, ({ name, protocol, process }) => JSON.stringify([name, protocol, process]));
  return [...groups]
    .sort(([a], [b]) => compareIds(a, b))
    .map(([, group]) => group.reduce((best, view) => (spare(view) > spare(best) ? view : best)));
}
