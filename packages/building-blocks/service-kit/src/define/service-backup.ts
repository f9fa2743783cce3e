/** The backup of a service from `defineService`. Each member's log is a part, whose pages are its entries. */
import type { NodeId } from '@troupe/protocol';
import { unwrapRejection } from '../ask-member.ts';
import { type BackupPage, type BackupSubject, encodeBackup } from '../backup/backup-format.ts';
import { type BackupRun, PAGE_BYTES } from '../backup/backup-run.ts';
import { type BackupSource, unsupported } from '../backup/durable-handle.ts';
import { serviceError } from '../errors.ts';
import type { CopyReply, CopyRequest } from './member-copy.ts';
import type { Identity } from './member-storage.ts';
import type { Members } from './members.ts';

/** The wait for a member that reopens its volume after a failed write. The others pause meanwhile. */
const REOPENING = { attempts: 10, delay: 50 } as const;

export const subjectOf = ({ service, version, members }: Identity): BackupSubject => ({
  service: 'defineService',
  definition: `${service} version ${version}, members ${JSON.stringify(members.toSorted())}`,
});

export function serviceBackup(members: Members, service: Omit<Identity, 'members'>): BackupSource {
  return async function* (run) {
    for (const id of members.inOrder)
      if (members.listed === undefined) await members.statusOf(id, run.limits().timeout);
    const ids = members.listed ?? members.inOrder;
    // Writes are paused only if every member can answer.
    for (const id of ids) {
      const status = await members.statusOf(id, run.limits().timeout);
      if (status instanceof Error) throw unavailable(run, id, status);
    }
    return yield* encodeBackup(run, subjectOf({ ...service, members: ids }), pagesOf(run, members, ids));
  };
}

/** Yields the log entries of these members at one moment, one member after another. */
export async function* pagesOf(
  run: BackupRun,
  members: Members,
  ids: readonly NodeId[],
): AsyncGenerator<BackupPage, void> {
  const { host, name } = run.lifetime;
  const copy = { kind: 'copy', id: `${host.randomId()}/${host.now()}` } as const;
  const ask = async (id: NodeId, request: CopyRequest, limits = run.limits()): Promise<CopyReply> => {
    const ref = members.reachable(id);
    if (ref === undefined) throw unavailable(run, id);
    const reply: CopyReply = await host
      .detached(() => ref.ask.request(request, { ...limits, timeout: Math.max(1, limits.timeout) }))
      .catch((error: unknown) => {
        run.mustContinue();
        throw unavailable(run, id, unwrapRejection(error));
      });
    if (reply.outcome === 'in-memory') throw unsupported(name, 'back up', 'it keeps no data on disk');
    if (reply.outcome === 'lost') throw unavailable(run, id);
    return reply;
  };
  try {
    for (let attempt = 1, waiting = ids; ; attempt++) {
      const replies = await Promise.all(waiting.map((id) => ask(id, { ...copy, step: 'pause' })));
      waiting = waiting.filter((_, at) => replies[at]?.outcome === 'reopening');
      if (waiting.length === 0) break;
      if (attempt === REOPENING.attempts) throw unavailable(run, waiting[0] as NodeId);
      await host.sleep(REOPENING.delay);
    }
    await Promise.all(ids.map((id) => ask(id, { ...copy, step: 'resume' })));
    for (const id of ids)
      for (let entry = 0, pieces: Uint8Array[] = []; ;) {
        const reply = await ask(id, {
          ...copy,
          step: 'page',
          entry,
          offset: pieces.length * PAGE_BYTES,
          batches: true,
        });
        const { data, following = [] } = reply.outcome === 'page' ? reply : { data: null };
        run.copied(following.reduce((bytes, { length }) => bytes + length, data?.length ?? 0));
        if (data === null) break;
        pieces.push(data);
        if (data.length === PAGE_BYTES) continue;
        for (const whole of [Buffer.concat(pieces), ...following]) yield [id, whole];
        [entry, pieces] = [entry + 1 + following.length, []];
      }
  } finally {
    for (const id of ids) ask(id, { ...copy, step: 'end' }, { timeout: 1_000 }).catch(() => {});
  }
}

function unavailable({ lifetime: { name } }: BackupRun, member: NodeId, cause?: unknown): Error {
  const message = `Cannot back up '${name}': the member ${member} is down, too slow, busy with another backup, or unable to write to its disk. Retry when all members are running.`;
  return serviceError('TROUPE_SERVICE_UNAVAILABLE', message, { name, member }, cause);
}
