/** Decides which side of a network partition keeps serving. The strategies are those of Akka's split brain resolver. */
import { compareIds, unreachable } from '@troupe/protocol';
import { type Member, oldestOf } from './member.ts';

/**
 * - `keep-majority`: the larger side survives. In a tie, the side with the lowest id does.
 * - `static-quorum`: a side with at least `size` members survives, unless the other members could also form a quorum.
 * - `keep-oldest`: the side with the oldest member survives, unless that member is cut off alone from two or more others.
 */
export type Resolver =
  | { readonly strategy: 'keep-majority' }
  | { readonly strategy: 'static-quorum'; readonly size: number }
  | { readonly strategy: 'keep-oldest' };

/**
 * Returns whether the side that can reach `reachable` survives. Members that left belong to neither list.
 *
 * A reachable member counts only after its admission. An unreachable member always counts for the other side, because it
 * may have been admitted there.
 */
export function survives(resolver: Resolver, reachable: readonly Member[], others: readonly Member[]): boolean {
  const ours = reachable.filter(({ joinOrder }) => joinOrder !== null);
  if (ours.length === 0) return false;
  switch (resolver.strategy) {
    case 'keep-majority':
      if (ours.length !== others.length) return ours.length > others.length;
      return ours.some(({ id }) => others.every((other) => compareIds(id, other.id) < 0));
    case 'static-quorum':
      return ours.length >= resolver.size && others.length < resolver.size;
    case 'keep-oldest':
      if (ours.includes(oldestOf([...ours, ...others]) as Member)) return ours.length > 1 || others.length <= 1;
      return others.length === 1 && ours.length > 1;
    default:
      return unreachable(resolver);
  }
}
