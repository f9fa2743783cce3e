/** Decides which shard has a key, and which process and node should own a shard. */

import { hashKey } from '@troupe/hash-ring';
import { type EntityId, SHARDS } from '../store/entity-store.ts';

/** A process that runs entities. */
export interface Member {
  readonly process: string;
  readonly version: string;
  readonly isLeaving: boolean;
  /** Set if it has no worker that other processes can reach, or if its workers have crashed permanently. */
  readonly cannotHost?: boolean;
}

export const ALL_SHARDS: readonly number[] = Array.from({ length: SHARDS }, (_, shard) => shard);

/** Returns an entity's shard. Stored records and all processes depend on this function, so it must never change. */
export const shardOf = (type: string, key: string): number => shardOfId(`${type}/${key}`);
/** @param id The entity's `type/key`. */
export const shardOfId = (id: string): number => hashKey(id) % SHARDS;

/** Splits `type/key`. The name of a type has no slash. */
export function splitId(id: string): EntityId {
  const at = id.indexOf('/');
  return { type: id.slice(0, at), key: id.slice(at + 1) };
}

/** Chooses by rendezvous hashing, so that adding or removing a candidate moves only that candidate's shards. */
export function winnerOf(shard: number, candidates: readonly string[]): string | undefined {
  let winner: string | undefined;
  let best = -1;
  for (const candidate of candidates) {
    const score = hashKey(`${shard}/${candidate}`);
    if (score > best || (score === best && candidate < (winner as string))) [winner, best] = [candidate, score];
  }
  return winner;
}

/**
 * Returns the process that should own a shard, given its current owner. Shards move only to processes of the newest
 * version, because during a rolling upgrade the others are about to stop. A process that cannot host gets shards only if
 * no process can.
 */
export function processOf(shard: number, owner: string | undefined, members: readonly Member[]): string | undefined {
  const running = members.filter(({ isLeaving }) => !isLeaving);
  const able = running.filter(({ cannotHost }) => cannotHost !== true);
  const staying = able.length > 0 ? able : running;
  const newest = staying.filter((member) =>
    staying.every((other) => compareVersions(member.version, other.version) >= 0),
  );
  const names = (some: readonly Member[]): string[] => some.map(({ process }) => process);
  if (!staying.some(({ process }) => process === owner)) return winnerOf(shard, names(newest));
  const winner = winnerOf(shard, names(staying));
  return newest.some(({ process }) => process === winner) ? winner : owner;
}

/** Compares runs of digits as numbers, so that `1.10` is newer than `1.9`. */
function compareVersions(a: string, b: string): number {
  const [left, right] = [a, b].map((version) => version.replace(/\d+/g, (digits) => digits.padStart(20, '0'))) as [
    string,
    string,
  ];
  return left === right ? 0 : left < right ? -1 : 1;
}
