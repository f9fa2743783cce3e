/** Divides a process's shards evenly among its nodes. Hashing alone would give some nodes far more than others. */

import { ALL_SHARDS, winnerOf } from '../routing/placement.ts';

/**
 * Returns the node of each shard. The nodes' counts differ by at most one. A shard leaves its previous node only if that
 * node is gone, or to fill a new one. Shards prefer their rendezvous winner, so most return to a restarted node.
 *
 * @param nodes At least one name.
 * @param previous The last result, or an empty list.
 */
export function balance(nodes: readonly string[], previous: readonly string[]): string[] {
  const shardsOf = new Map(nodes.map((node) => [node, ALL_SHARDS.filter((shard) => previous[shard] === node)]));
  const on = (node: string): number[] => shardsOf.get(node) as number[];
  const emptiest = (): string => nodes.reduce((a, b) => (on(b).length < on(a).length ? b : a));
  const fullest = (): string => nodes.reduce((a, b) => (on(b).length > on(a).length ? b : a));
  const winners = ALL_SHARDS.map((shard) => winnerOf(shard, nodes) as string);
  const share = Math.floor(ALL_SHARDS.length / nodes.length);
  const placement = [...previous];
  const give = (shard: number, node: string): void => {
    placement[shard] = node;
    on(node).push(shard);
  };
  for (const [shard, winner] of winners.entries())
    if (!shardsOf.has(previous[shard] as string)) give(shard, on(winner).length < share ? winner : emptiest());
  for (;;) {
    const [shards, node] = [on(fullest()), emptiest()];
    if (shards.length - on(node).length <= 1) return placement;
    // The index -1 takes the shard that came last.
    const index = shards.findIndex((shard) => winners[shard] === node);
    give(shards.splice(index, 1)[0] as number, node);
  }
}
