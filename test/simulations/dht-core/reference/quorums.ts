/** The README's table of consistency levels, and generators of the options that select from it. */

import type { DirectHost, Operation, OperationOptions, Replicas, Ring } from '@troupe/dht';
import { partitionOf, placementOf } from '@troupe/dht';
import type { NodeId } from '@troupe/protocol';
import type { Run } from '../run.ts';

type Settings = DirectHost['settings'];

const LEVELS = {
  eventual: { write: 'configured', read: 'configured', repair: 'later' },
  causal: { write: 'majority', read: 'majority', repair: 'first' },
  'monotonic-reads': { write: 'configured', read: 'majority', repair: 'first' },
  'read-your-writes': { write: 'majority', read: 'majority', repair: 'later' },
  weak: { write: 'one', read: 'one', repair: 'never' },
} as const;
const NAMES = Object.keys(LEVELS) as Settings['level'][];

/** The answers that an operation needs. */
export interface Demand {
  /** The old owners and the new owners. Either list can be empty. */
  readonly groups: readonly { readonly members: readonly NodeId[]; readonly needed: number }[];
  readonly holders: readonly NodeId[];
  readonly fallbacks: readonly NodeId[];
  readonly isSloppy: boolean;
  readonly repair: 'first' | 'later' | 'never';
  /** Whether a write specifies more copies than the store has members. */
  readonly isExcessive: boolean;
}

const placements = new WeakMap<Ring, Replicas[]>();

function placed(ring: Ring): Replicas[] {
  if (!placements.has(ring)) placements.set(ring, placementOf(ring));
  return placements.get(ring) as Replicas[];
}

export const replicasOf = (ring: Ring, key: string): Replicas =>
  placed(ring)[partitionOf(ring.layout, key)] as Replicas;
export const among = <T>(list: readonly T[], others: readonly T[]): T[] => list.filter((id) => others.includes(id));
export const except = <T>(list: readonly T[], others: readonly T[]): T[] => list.filter((id) => !others.includes(id));

export function demandOf(ring: Ring, settings: Settings, operation: Operation, down: readonly NodeId[] = []): Demand {
  const level = LEVELS[(operation.level ?? settings.level) as Settings['level']];
  const isRead = operation.kind === 'get';
  const [rule, size] = isRead ? ([level.read, 'r'] as const) : ([level.write, 'w'] as const);
  const asked = operation[size] ?? (rule === 'one' ? 1 : settings[size]);
  const count = rule === 'majority' ? Math.max(asked, Math.floor(ring.layout.n / 2) + 1) : asked;
  const isSloppy = settings.sloppy && rule !== 'majority' && (!isRead || operation.r === undefined);
  const { owners, next, fallbacks } = replicasOf(ring, operation.key);
  const lists = [owners, next ?? []].map((list) => (level.read === 'majority' ? list : list.slice(0, operation.n)));
  const oldest = lists.find((list) => list.length > 0);
  const groups = lists.map((members) => {
    const reachable = Math.max(except(members, down).length, members === oldest ? 1 : 0);
    return { members, needed: Math.min(count, isRead && isSloppy ? reachable : members.length) };
  });
  const promised = operation.w ?? (rule === 'one' ? 1 : Math.min(settings.wMin ?? 1, operation.n ?? Infinity));
  return {
    groups,
    holders: [...new Set(lists.flat())],
    fallbacks: isRead ? [] : fallbacks,
    isSloppy,
    repair: level.repair,
    isExcessive: !isRead && lists.every((list) => list.length < promised),
  };
}

export function isMet({ groups, fallbacks, isSloppy }: Demand, answered: readonly NodeId[]): boolean {
  const hints = isSloppy ? among(fallbacks, answered).length : 0;
  return groups.every(({ members, needed }) => among(members, answered).length + hints >= needed);
}

export function drawQuorums(run: Run, n: number): Settings {
  const [r, w] = [1 + run.choose('r', n), 1 + run.choose('w', n)];
  return { level: run.pick('level', NAMES), r, w, wMin: run.pick('least w', [1, w]), sloppy: !run.oneIn(3, 'strict') };
}

export function drawOptions(run: Run, replicas: number): OperationOptions {
  if (run.oneIn(4, 'one option')) return { [run.pick('option', ['n', 'r', 'w'])]: 1 + run.choose('size', replicas) };
  const upTo = (label: string, max: number) => (run.oneIn(5, `has ${label}`) ? 1 + run.choose(label, max) : undefined);
  const n = upTo('n', replicas);
  const level = run.oneIn(2, 'has level') ? run.pick('level', NAMES) : undefined;
  return { level, n, r: upTo('r', n ?? replicas), w: upTo('w', n ?? replicas) };
}
