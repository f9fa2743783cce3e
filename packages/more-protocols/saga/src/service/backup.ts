/** Backups of a saga log. A replicated log is copied by its Raft group, and a local one by its orchestrator. */
import { TroupeError } from '@troupe/protocol';
import { machineBackup } from '@troupe/replication';
import {
  type BackupPage,
  type BackupRun,
  type BackupSource,
  type BackupSubject,
  encodeBackup,
} from '@troupe/service-kit';
import type { OrchestratorClient } from './orchestrator-client.ts';
import type { Group } from './replicated-log.ts';

/** The parts of the backup of a local log. Each page of `SAGAS` is one encoded saga. */
export const [EPOCH, SAGAS] = ['epoch', 'sagas'];

/** A page of an orchestrator's copy of its sagas. An empty page is the last. */
export interface CopyPage {
  readonly epoch: number;
  readonly sagas: readonly Uint8Array[];
}

export const subjectOf = (saga: string, isReplicated: boolean): BackupSubject => ({
  service: 'saga',
  definition: `${saga}, ${isReplicated ? 'replicated' : 'local'} log`,
});

/** @param findGroup resolves with undefined for a local log */
export function sagaBackup(
  saga: string,
  connection: OrchestratorClient,
  findGroup: () => Promise<Group | undefined>,
): BackupSource {
  return async function* (run) {
    const group = await findGroup();
    const subject = subjectOf(saga, group !== undefined);
    if (group !== undefined) return yield* machineBackup(subject, group.copySource)(run);
    return yield* encodeBackup(run, subject, localPages(run, connection));
  };
}

async function* localPages(run: BackupRun, connection: OrchestratorClient): AsyncGenerator<BackupPage, void> {
  const { host, name } = run.lifetime;
  const copy = `${host.randomId()}/${host.now()}`;
  for (let from = 0; ;) {
    const { timeout, signal } = run.limits();
    const page = (await connection.call({ kind: 'copy', copy, from }, timeout, signal)) as CopyPage | null;
    if (page === null) {
      const message = `Cannot back up the sagas '${name}': their orchestrator restarted, or began another backup. Retry.`;
      throw new TroupeError('TROUPE_SAGA_UNAVAILABLE', message, { data: { name, id: null } });
    }
    run.copied(page.sagas.reduce((bytes, saga) => bytes + saga.length, 0));
    if (page.sagas.length === 0) return yield [EPOCH, Buffer.from(String(page.epoch))];
    for (const saga of page.sagas) yield [SAGAS, saga];
    from += page.sagas.length;
  }
}
