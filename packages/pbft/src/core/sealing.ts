/**
 * Ends the writes of a group at one position, so that a group with other members can continue from there.
 *
 * Each party votes with an ordered request. After the votes of a quorum, the index and the log time stop, and writes are
 * rejected. Faulty parties can neither seal a group nor prevent it. The votes are in the session table, and so in checkpoints.
 */
import type { PbftSettings } from './options.ts';
import type { PbftState } from './state.ts';

/** A party sends its requests under the name of its replica with this suffix. */
export const CLIENT_SUFFIX = '.client';

export function isParty({ nodes }: Pick<PbftSettings, 'nodes'>, client: string): boolean {
  return nodes.some((node) => node + CLIENT_SUFFIX === client);
}

/** Returns how many more parties must vote. The group is sealed at 0. */
export function missingSealVotes({ settings: { nodes, quorum }, sessions }: PbftState): number {
  return Math.max(0, quorum - nodes.filter((node) => sessions.get(node + CLIENT_SUFFIX)?.wantsSeal).length);
}
