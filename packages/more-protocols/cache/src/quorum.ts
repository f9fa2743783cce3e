/**
 * Decides which members may serve a view. Any two quorums share a member, so a view that was replaced cannot answer.
 *
 * A quorum is usually a majority of the voters. A cache on threads can also have an arbiter, which is a member on the main
 * node that holds no keys. `minority` voters are then a quorum with the arbiter, and a quorum without the arbiter must leave
 * out fewer voters than that.
 */
import type { CacheSettings } from './settings.ts';

export type QuorumSettings = Pick<CacheSettings, 'voters' | 'minority'>;

/** The id of the arbiter. */
export const ARBITER = '(arbiter)';

const majorityOf = (count: number): number => Math.floor(count / 2) + 1;

/** Returns the `minority` of a cache on threads, or undefined if its options need no arbiter. */
export function minorityOf(voters: number, n: number, requested: number | undefined): number | undefined {
  const fewest = requested ?? Math.max(majorityOf(n), Math.ceil(voters / 2));
  return fewest < majorityOf(voters) ? fewest : undefined;
}

/**
 * Returns the number of voters in a quorum.
 *
 * @param running the voters whose thread is not down. A thread that is down has certainly stopped, so it does not count.
 */
export function votesNeeded(
  { voters, minority }: QuorumSettings,
  hasArbiter: boolean,
  running = voters.length,
): number {
  if (minority === undefined) return majorityOf(running);
  return hasArbiter ? Math.min(minority, majorityOf(running)) : voters.length - minority + 1;
}

export function isQuorum(settings: QuorumSettings, ids: readonly string[], running?: number): boolean {
  const votes = settings.voters.filter(({ id }) => ids.includes(id)).length;
  return votes >= votesNeeded(settings, ids.includes(ARBITER), running);
}

/** Returns whether every quorum includes one of these members. */
export function meetsEveryQuorum(settings: QuorumSettings, ids: readonly string[]): boolean {
  const others = [...settings.voters.map(({ id }) => id), ARBITER].filter((id) => !ids.includes(id));
  return !isQuorum(settings, others);
}
