/**
 * Ends the writes of a group at one position, so that a group with other members can continue from there.
 *
 * After the votes of a quorum, the index and the log time stop, and writes are rejected. Faulty parties can neither seal
 * a group nor prevent it.
 *
 * A party votes by opening a session in a reserved epoch. Evicting that session raises `nextEpoch`, so the vote is
 * permanent.
 */
import type { PbftSettings } from './options.ts';
import type { ClientSessions } from './sessions.ts';
import type { PbftState } from './state.ts';

/** A party sends its requests under the name of its replica with this suffix. */
export const CLIENT_SUFFIX = '.client';
/** The first reserved epoch. Other epochs count up from 0. */
export const SEAL_EPOCH: number = 2 ** 52;

export function isParty({ nodes }: Pick<PbftSettings, 'nodes'>, client: string): boolean {
  return nodes.some((node) => node + CLIENT_SUFFIX === client);
}

/** Returns how many more parties must vote. The group is sealed at 0. */
export function missingSealVotes({ settings: { nodes, quorum }, sessions }: PbftState): number {
  return Math.max(0, quorum - nodes.filter((node) => hasVoted(sessions.get(node + CLIENT_SUFFIX))).length);
}

function hasVoted(party: ClientSessions | undefined): boolean {
  if (party === undefined) return false;
  return party.nextEpoch > SEAL_EPOCH || party.sessions.values().some(({ epoch }) => epoch >= SEAL_EPOCH);
}
