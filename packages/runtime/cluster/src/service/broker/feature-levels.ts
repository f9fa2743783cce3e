/**
 * Tracks the lowest feature level among the processes of a cluster, for `clusterSupports`.
 *
 * Heartbeats carry the sender's level. Stored views carry the levels of their members, which covers a member that is
 * down. A member that is older than the previous release does not count: it has stopped, or is being rejected.
 *
 * An earlier release that has left the view may be restarting or cut off. It counts until its name returns, or for
 * `ABSENCE_MAX`. A process that starts meanwhile learns of it from `lowest` in the heartbeats of the others. That field
 * leaves out what the sender has itself learned this way, or two processes would hold each other back forever.
 */

import { isCount } from '@troupe/actors';
import { FEATURE_LEVEL, FEATURE_LEVEL_MIN } from '@troupe/actors/internal';
import { type Member, PROCESSES_MAX } from '../../core/membership.ts';
import { clusterError } from '../errors.ts';
import type { Fields } from './records.ts';

/** How long an absent process of an earlier release is expected back, in milliseconds. */
export const ABSENCE_MAX = 15 * 60_000;

type Identity = Pick<Member, 'process' | 'incarnation'>;

interface Known {
  readonly process: string;
  readonly level: number;
  /** The lowest level that this process has reported, including its own. */
  lowest: number;
  /** @units milliseconds */
  absentFor: number;
}

/** A missing or invalid level counts as the lowest. */
const levelFrom = (value: unknown): number => (isCount(value) ? value : 0);

/** Whether an unvalidated level is that of a release before the previous one. */
export const isTooOld = (level: unknown): boolean => levelFrom(level) < FEATURE_LEVEL_MIN;

export function tooOld(cluster: string, process: string, level: unknown): Error {
  const [release, previous, own] = [levelFrom(level), FEATURE_LEVEL_MIN, FEATURE_LEVEL].map((each) => `0.${each + 2}`);
  return clusterError(
    'TROUPE_CLUSTER_VERSION',
    `The process '${process}' of cluster '${cluster}' runs Troupe ${release}, which cannot share a cluster with ${own}. Upgrade every process to ${previous} first, or stop all processes before you start ${own}.`,
    { cluster, process, release },
  );
}

export class FeatureLevels {
  /** The fields for the heartbeats of this process. */
  readonly announced = { level: FEATURE_LEVEL, lowest: FEATURE_LEVEL };
  /** The lowest level in the cluster. */
  lowest = FEATURE_LEVEL;
  /** By incarnation. */
  private readonly known = new Map<string, Known>();

  constructor(self: Identity) {
    this.onHeartbeat(self, this.announced);
  }

  /** Returns the levels to store with a view. */
  of(members: readonly Identity[]): number[] {
    return members.map(({ incarnation }) => this.known.get(incarnation)?.level ?? 0);
  }

  onHeartbeat(sender: Identity, { level, lowest }: Fields): void {
    this.set(sender, levelFrom(level), levelFrom(lowest));
  }

  /** @param levels The unvalidated field of the stored view. */
  onView(members: readonly Identity[], levels: unknown): void {
    for (const [index, member] of members.entries()) {
      const level = levelFrom(Array.isArray(levels) && levels[index]);
      if (!this.known.has(member.incarnation)) this.set(member, level, level);
    }
  }

  /**
   * Forgets the processes that no longer count. Only this method raises the level.
   *
   * @param present The incarnations of this process, its peers and the members of its view.
   * @param elapsed The milliseconds since the last call.
   */
  update(present: ReadonlySet<string>, elapsed: number): void {
    const names = new Set([...present].map((incarnation) => this.known.get(incarnation)?.process));
    for (const [incarnation, known] of this.known) {
      if (present.has(incarnation)) continue;
      known.lowest = known.level;
      known.absentFor += elapsed;
      if (known.level >= FEATURE_LEVEL || names.has(known.process) || known.absentFor >= ABSENCE_MAX)
        this.known.delete(incarnation);
    }
    this.lowest = this.announced.lowest = FEATURE_LEVEL;
    for (const known of this.known.values()) this.lowerTo(known);
  }

  private set({ process, incarnation }: Identity, level: number, lowest: number): void {
    const known = { process, level, lowest, absentFor: 0 };
    if (this.known.size <= PROCESSES_MAX || this.known.has(incarnation)) this.known.set(incarnation, known);
    this.lowerTo(known);
  }

  private lowerTo({ level, lowest }: Known): void {
    if (isTooOld(level)) return;
    this.announced.lowest = Math.min(this.announced.lowest, level);
    this.lowest = Math.min(this.lowest, level, lowest);
  }
}
