/** Decides which shard has a key, and which process and node should own a shard. */

import { hashKey } from '@troupe/hash-ring';
import { type EntityId, SHARDS } from '../store/entity-store.ts';

/** What a host can run. It stays the same while the host runs. */
export interface Catalogue {
  /** Random, and new for each start. */
  readonly id: string;
  /** By the host's wall clock. It orders versions that have no order of their own. */
  readonly startedAt: number;
  readonly definitions: readonly (readonly [type: string, version: number, handlers: readonly string[]])[];
}

/** The code that some work requires: a definition, and at most one of the other three. */
export interface Need {
  readonly type: string;
  readonly handler?: string;
  /** The least version of the definition. */
  readonly version?: number;
  /** A `flow.version` marker or an appended operation in the history of a run. */
  readonly marker?: string;
  /** Whether saved work is waiting for it. */
  readonly isSaved?: boolean;
}

/** Begins the name of a handler that is always needed, so that its type runs on the hosts that have it. */
export const REQUIRED = 'troupe.requires ';

/** A process that runs entities. */
export interface Member {
  readonly process: string;
  readonly version: string;
  readonly isLeaving: boolean;
  /** Set if it has lost its store, has no worker that other processes can reach, or its workers have crashed permanently. */
  readonly cannotHost?: boolean;
  readonly catalogue: Catalogue;
  readonly needs?: readonly Need[];
}

/** Returns the process that should have a shard, given the one that has it now. */
export type Choice = (shard: number, current: string | undefined) => string | undefined;

/** Matches a version such as `7`, `v1.10.2` or `1.2.3-rc1`, but not a Git hash, not even one of digits. */
const ORDERED = /^(v?\d{1,6}([-+_.].*)?)?$/;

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
  if (candidates.length === 1) return candidates[0];
  let winner: string | undefined;
  let best = -1;
  for (const candidate of candidates) {
    const score = hashKey(`${shard}/${candidate}`);
    if (score > best || (score === best && candidate < (winner as string))) [winner, best] = [candidate, score];
  }
  return winner;
}

/** Returns the members that may have shards. A process that cannot host gets them only if no process can. */
export function usableOf(members: readonly Member[]): readonly Member[] {
  const running = members.filter(({ isLeaving }) => !isLeaving);
  const able = running.filter(({ cannotHost }) => cannotHost !== true);
  return able.length > 0 ? able : running;
}

/**
 * Shards move only to hosts of the newest version, because during a rolling upgrade the others are about to stop. Unless
 * all versions are numbers, the newest is the one whose first host started last.
 */
export function choiceAmong(hosts: readonly Member[]): Choice {
  const since = new Map<string, number>();
  for (const { version, catalogue } of hosts)
    since.set(version, Math.min(since.get(version) ?? Infinity, catalogue.startedAt));
  const usesTime = !hosts.every(({ version }) => ORDERED.test(version));
  const compare = (a: string, b: string): number =>
    a === b ? 0 : (usesTime && (since.get(a) as number) - (since.get(b) as number)) || compareVersions(a, b);
  const all = hosts.map(({ process }) => process);
  const newest = hosts.flatMap(({ process, version }) =>
    since.keys().every((other) => compare(version, other) >= 0) ? [process] : [],
  );
  return (shard, current) => {
    if (current === undefined || !all.includes(current)) return winnerOf(shard, newest);
    const winner = winnerOf(shard, all) as string;
    return newest.includes(winner) ? winner : current;
  };
}

/** Compares runs of digits as numbers, so that `1.10` is newer than `1.9`. */
function compareVersions(a: string, b: string): number {
  const [left, right] = [a, b].map((version) => version.replace(/\d+/g, (digits) => digits.padStart(20, '0'))) as [
    string,
    string,
  ];
  return left === right ? 0 : left < right ? -1 : 1;
}
