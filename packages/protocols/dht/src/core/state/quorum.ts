/** Turns an operation's consistency level into the members that must answer it. */
import { assert, type NodeId } from '@troupe/protocol';
import type { Operation } from '../data/operations.ts';
import { type DhtSettings, majority } from '../data/options.ts';
import type { Replicas } from '../ring/placement.ts';
import type { Rules } from './rules.ts';
import type { Quorum, Step, View } from './state.ts';

const NONE: readonly NodeId[] = [];

/** The settings that determine quorums. */
export type QuorumSettings = Pick<DhtSettings, 'level' | 'r' | 'w' | 'wMin' | 'sloppy'>;

/** What a coordinator or a client needs to form a quorum. */
export interface QuorumContext {
  readonly state: {
    readonly self: NodeId | undefined;
    readonly settings: QuorumSettings;
    readonly view: Pick<View, 'ring' | 'placement'>;
    readonly suspected: readonly NodeId[];
  };
  readonly rules: Rules;
}

export function quorumOf({ state, rules }: QuorumContext, operation: Operation, partition: number): Quorum {
  const { settings, view, suspected } = state;
  const replicas = view.placement[partition] as Replicas;
  const { layout } = view.ring;
  const level = operation.level ?? settings.level;
  const isRead = operation.kind === 'get';
  const isRelaxed = level === 'eventual' || level === 'weak';
  // Reads at the monotonic level write back what they return, so its writes need no majority.
  const isStrict = !isRelaxed && (isRead || level !== 'monotonic-reads');
  const requested = isRead ? operation.r : operation.w;
  const usual = level === 'weak' ? 1 : isRead ? settings.r : settings.w;
  const count = Math.max(requested ?? usual, isStrict ? majority(layout.n) : 1);
  const n = isRelaxed ? (operation.n ?? layout.n) : layout.n;
  const future = rules.nextOwners(replicas);
  const owners = firstOf(replicas.owners, n);
  const next = future === null ? NONE : firstOf(future, n);
  const isSloppy = settings.sloppy && !isStrict && !(isRead && requested !== undefined);
  let needed = Math.min(count, owners.length);
  let nextNeeded = Math.min(count, next.length);
  if (isRead && isSloppy && suspected.length > 0) {
    needed = Math.min(needed, Math.max(1, owners.length - countIn(owners, suspected)));
    nextNeeded = Math.min(nextNeeded, Math.max(needed === 0 ? 1 : 0, next.length - countIn(next, suspected)));
  }
  // R + W > N (Dynamo §4.5), among the old owners and among the new ones.
  assert(!isStrict || (overlaps(needed, owners) && overlaps(nextNeeded, next)), 'strict quorums to overlap');
  const holders = next.length === 0 ? owners : [...new Set([...owners, ...next])];
  const isMonotonic = level === 'causal' || level === 'monotonic-reads';
  const repair = isMonotonic ? 'before-reply' : level === 'weak' ? 'none' : 'background';
  return { owners, needed, next, nextNeeded, holders, fallbacks: isRead ? NONE : replicas.fallbacks, isSloppy, repair };
}

/** Returns the `w` that a write specifies if the store has too few members for it. A default `w` shrinks instead. */
export function unmetW({ state }: QuorumContext, write: Operation, { owners, next }: Quorum): number | undefined {
  const { level, wMin = 1 } = state.settings;
  const w = write.w ?? ((write.level ?? level) === 'weak' ? 1 : Math.min(wMin, write.n ?? wMin));
  return w > Math.max(owners.length, next.length) ? w : undefined;
}

/** Returns whether a quorum is a majority, so that it shares an owner with every other majority. */
export function isMajority({ owners, needed, next, nextNeeded }: Quorum): boolean {
  return 2 * needed > owners.length || 2 * nextNeeded > next.length;
}

/** Returns whether these members include a majority of the old owners and of the new owners. */
export function includesMajority({ owners, next }: Quorum, members: readonly NodeId[]): boolean {
  return [owners, next].every((list) => list.length === 0 || 2 * countIn(list, members) > list.length);
}

/** Returns whether these members make up the quorum. */
export function isQuorum({ rules }: QuorumContext, quorum: Quorum, members: readonly NodeId[]): boolean {
  const hints = rules.countsFallbacks(quorum) ? countIn(quorum.fallbacks, members) : 0;
  if (countIn(quorum.owners, members) + hints < quorum.needed) return false;
  return countIn(quorum.next, members) + hints >= quorum.nextNeeded;
}

/** Returns whether the members that are not suspected make up the quorum. */
export function isReachable(step: Step, quorum: Quorum): boolean {
  const { suspected } = step.state;
  if (suspected.length === 0) return true;
  const reachable = [...quorum.holders, ...quorum.fallbacks].filter((id) => !suspected.includes(id));
  return isQuorum(step, quorum, reachable);
}

/** Returns the members to ask first for a read: just enough for the quorum, starting with this member. */
export function readTargets({ state: { self, suspected } }: QuorumContext, quorum: Quorum): NodeId[] {
  const targets = self !== undefined && quorum.holders.includes(self) ? [self] : [];
  addTargets(targets, quorum.owners, quorum.needed, suspected);
  addTargets(targets, quorum.next, quorum.nextNeeded, suspected);
  return targets;
}

/**
 * Returns the members to send a write to: the owners, and one fallback for each owner that is suspected. A resend also
 * treats the owners that have not answered as suspected, and each further resend adds another fallback.
 */
export function writeTargets(
  { state: { suspected } }: Step,
  { holders, fallbacks }: Quorum,
  answered: readonly NodeId[],
  retries: number,
): readonly NodeId[] {
  if (suspected.length === 0 && retries === 0) return holders;
  const isUp = (id: NodeId): boolean => !suspected.includes(id);
  const owners = retries === 0 ? holders.filter(isUp) : holders;
  const missing =
    retries === 0 ? holders.length - owners.length : holders.length - countIn(holders, answered) + retries - 1;
  return [...owners, ...fallbacks.filter(isUp).slice(0, missing)];
}

function addTargets(targets: NodeId[], list: readonly NodeId[], needed: number, suspected: readonly NodeId[]): void {
  let missing = needed - countIn(list, targets);
  for (let i = 0; missing > 0 && i < list.length; i++) {
    const id = list[i] as NodeId;
    if (targets.includes(id) || suspected.includes(id)) continue;
    targets.push(id);
    missing--;
  }
}

/** Returns how many of `list` are among `members`. */
export function countIn(list: readonly NodeId[], members: readonly NodeId[]): number {
  let count = 0;
  for (let i = 0; i < list.length; i++) if (members.includes(list[i] as NodeId)) count++;
  return count;
}

const overlaps = (needed: number, { length }: readonly NodeId[]): boolean => length === 0 || 2 * needed > length;

function firstOf(list: readonly NodeId[], count: number): readonly NodeId[] {
  return count >= list.length ? list : list.slice(0, count);
}
