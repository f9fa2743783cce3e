/** Finds the members of a fixed group that are catching up or stuck. */
import type { ClientHost } from '../client-host.ts';
import { type MemberView, membersBehind } from './group-health.ts';

/** How far a member has come. */
export interface Progress {
  /** A count that every working member reaches, such as the last applied slot. */
  readonly position: number;
  /** The member's disk writes. A failing or hung disk does not stop it from applying what the others commit. */
  readonly writes?: { readonly begun: number; readonly finished: number } | undefined;
  /** Whether it follows no leader, and so does not vote. */
  readonly isDetached?: boolean;
}

/** What one health check has found. */
export interface ProgressCheck {
  /** The members that have answered. */
  readonly found: ReadonlyMap<string, Progress>;
  /** The position of the group. Undefined while too few members run for any of them to catch up. */
  readonly goal: number | undefined;
  readonly deadline: number;
}

/** Adds `lag`, `isCatchingUp` and `isBehind` to the members of a health check. */
export type ProgressTracker = (members: MemberView[], check: ProgressCheck) => Promise<MemberView[]>;

/**
 * A member is behind if, by the deadline, it has not reached the goal and finished the writes that it had begun. It is
 * catching up until it first reaches a goal.
 */
export function trackProgress(
  host: ClientHost,
  ask: (id: string, timeout: number) => Promise<Progress>,
): ProgressTracker {
  const caughtUp = new Set<string>();
  return async (members, { found, goal, deadline }) => {
    if (goal === undefined) return members;
    const isCurrent = (id: string, { position, writes, isDetached }: Progress): boolean => {
      if (position >= goal) caughtUp.add(id);
      return position >= goal && !isDetached && (writes?.finished ?? 0) >= (found.get(id)?.writes?.begun ?? 0);
    };
    const late = [...found].flatMap(([id, progress]) => (isCurrent(id, progress) ? [] : [id]));
    const behind = await membersBehind(host, late, deadline - host.now(), async (id, timeout) =>
      isCurrent(id, await ask(id, timeout)),
    );
    return members.map((member) => {
      const progress = found.get(member.id);
      if (progress === undefined) return member;
      const lag = Math.max(0, goal - progress.position);
      return { ...member, lag, isBehind: behind.has(member.id), isCatchingUp: !caughtUp.has(member.id) };
    });
  };
}
