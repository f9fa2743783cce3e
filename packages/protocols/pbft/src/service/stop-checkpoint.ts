/**
 * Brings the group to its next checkpoint when a replica stops. The snapshot of a stop is only local, so a new replica
 * would otherwise run the latest commands from the others' logs, with whatever code it has by then.
 */
import { askCheck, type StartedMembers } from '@troupe/replication/internal';
import type { Lifetime } from '@troupe/service-kit';

/** A replica's reply to the request 'agreed-position'. */
export interface AgreedPosition {
  /** The index of the last command that its stable checkpoint covers. */
  readonly position: number;
  readonly lastExecuted: number;
  /** Whether its machine is at work, for example on a large checkpoint. */
  readonly isBusy: boolean;
  readonly viewChangeTicks: number;
}

/** The group may lack a quorum, so the wait ends when it is idle. @units milliseconds */
const TIMEOUT = { idle: 2_000, total: 10_000 } as const;
/** The end of a drain is left for the replicas to stop. @units milliseconds */
const STOP_RESERVE = 1_500;
const POLL_MILLISECONDS = 10;
const POLLS_PER_REQUEST = 25;

/** Waits until the stable checkpoint of `member` covers `position`, and logs if it does not. */
export async function reachCheckpoint(
  { host, name: group }: Lifetime,
  { ids, find }: StartedMembers,
  member: string,
  position: number,
): Promise<void> {
  const deadline = host.now() + TIMEOUT.total;
  const left = (): number => Math.min(deadline - host.now(), host.timeToStop() - STOP_RESERVE);
  const ask = <Reply>(id: string, kind: string): Promise<Reply | undefined> =>
    askCheck<Reply, object>(
      host,
      find(id),
      { kind },
      { timeout: Math.max(1, Math.ceil(Math.min(TIMEOUT.idle, left()))) },
    );
  let progress = { lastExecuted: -1, until: host.now() + TIMEOUT.idle };
  for (let polls = 0; left() > 0 && host.now() < progress.until; polls++) {
    const agreed = await ask<AgreedPosition>(member, 'agreed-position');
    if (agreed !== undefined && agreed.position >= position) return;
    // The backups may first have to replace a primary that has crashed.
    if (agreed !== undefined && (agreed.isBusy || agreed.lastExecuted > progress.lastExecuted))
      progress = { lastExecuted: agreed.lastExecuted, until: host.now() + agreed.viewChangeTicks + TIMEOUT.idle };
    if (polls % POLLS_PER_REQUEST === 0) for (const id of ids()) void ask(id, 'fill-interval');
    await host.sleep(POLL_MILLISECONDS);
  }
  host.log.warn(
    { group, member },
    'a replica has saved its state, but the group has not agreed on a checkpoint. Until it does, a new replica runs the latest commands again',
  );
}
