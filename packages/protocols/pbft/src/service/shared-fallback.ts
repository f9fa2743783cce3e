/**
 * Spreads the state of replicas that continue from the fallback snapshot of a clean stop. A replica that lacks that snapshot
 * runs the others' log with the edited code, until a checkpoint gives it the state. A checkpoint also discards the log that
 * `storage.replayLog` needs, so the group takes one only if such a replica exists.
 */
import { askCheck, type StartedMembers } from '@troupe/replication/internal';
import type { Lifetime } from '@troupe/service-kit';
import { reachCheckpoint } from './stop-checkpoint.ts';

/** A part of a replica's reply to the request 'applied-position'. */
export interface FallbackReport {
  readonly fallback?: {
    /** The position of the fallback that the replica had at its start, or 0. */
    readonly position: number;
    /** `used` means that the fallback has replaced the replayed state, and that no stable checkpoint covers it. */
    readonly phase: 'pending' | 'used' | 'done';
  };
}

/** The pause between polls starts at `min`, and grows with the time since the start. @units milliseconds */
const PAUSE = { min: 10, max: 5_000, share: 1 / 20 } as const;
const ASK = { timeout: 1_000 } as const;

/** Polls until no local replica needs it. A replica that is replaced after that asks for a checkpoint itself. */
export async function shareFallback(lifetime: Lifetime, members: StartedMembers): Promise<void> {
  const { host } = lifetime;
  const { ids, local, find } = members;
  const reportOf = async (id: string): Promise<FallbackReport['fallback']> =>
    (await askCheck<FallbackReport>(host, find(id), { kind: 'applied-position' }, ASK))?.fallback;
  const start = host.now();
  for (let left = local(); left.length > 0 && !lifetime.isClosed;) {
    const reports = await Promise.all(left.map(reportOf));
    const at = reports.findIndex((report) => report?.phase === 'used');
    const [user, position] = [left[at], reports[at]?.position];
    left = left.filter((_, each) => reports[each]?.phase !== 'done');
    if (user !== undefined && position !== undefined) {
      const all = await Promise.all([...ids()].map(reportOf));
      if (all.every((report) => report?.position === position)) return;
      if (all.some((report) => report !== undefined && report.position !== position))
        await reachCheckpoint(lifetime, members, user, position);
    }
    if (left.length > 0) await pause(lifetime, Math.min(PAUSE.min + PAUSE.share * (host.now() - start), PAUSE.max));
  }
}

/** Never resolves if the lifetime closes first. */
const pause = (lifetime: Lifetime, milliseconds: number): Promise<void> =>
  new Promise((resolve) => {
    const cancel = lifetime.host.after(Math.ceil(milliseconds), () => {
      stopListening();
      resolve();
    });
    const stopListening = lifetime.onClose(cancel);
  });
