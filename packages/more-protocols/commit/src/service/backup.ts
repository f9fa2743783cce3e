/**
 * Backups of transaction services. The copy of the decision log defines the backup: a transaction is committed in it if
 * that copy says so. The other parts are copied at other moments, so a restore cuts them back to match the log.
 *
 * A store's groups are copied before the log, each with a tail of the commands that it applies until after the log was
 * copied. Participants are copied after the log. Either way, a part knows every transaction that the log has committed.
 */
import type { NodeId } from '@troupe/protocol';
import { copyState, rewriteSnapshot, StateCopy } from '@troupe/replication';
import { streamCopies } from '@troupe/replication/internal';
import type { BackupPage, BackupRun, BackupSubject, ClientHost, OpenBackup } from '@troupe/service-kit';
import { RESTART } from '@troupe/service-kit/internal';
import { plainFromBytes, plainToBytes } from '@troupe/state-machine';
import {
  type DecisionLogState,
  decisionLog,
  type ParticipantRequest,
  type TransactionId,
  type TransactionParticipant,
  transactionalStore,
} from '../index.ts';
import type { LogHandle } from './coordinator-client.ts';
import type { GroupHandle } from './transactional-store.ts';

/** The part that holds the decision log. The other parts are named after their directories too. */
export const LOG = 'log';

export const COMMIT_SUBJECT: BackupSubject = { service: 'commit', definition: 'decision log 1' };
export const storeSubject = (groups: number): BackupSubject => ({
  service: 'transactions',
  definition: `${groups} groups`,
});
export const participantPart = (participant: string): string => `participant-${participant}`;
const tailOf = (group: string): string => `${group}/tail`;

type ParticipantRecord = TransactionParticipant['Record'];

/** A participant's transactions with the next higher ids, and its horizon. A page without transactions is the last. */
export interface ParticipantPage {
  readonly entries: readonly Extract<ParticipantRecord, { phase: unknown }>[];
  readonly horizon: Exclude<ParticipantRecord, { phase: unknown }>;
}

/** Yields the pages of a transactional store. */
export async function* storePages(
  run: BackupRun,
  log: LogHandle,
  groups: ReadonlyMap<NodeId, GroupHandle>,
): AsyncGenerator<BackupPage, void> {
  yield* streamCopies<BackupPage>(run, [LOG, RESTART], async function* (attempt) {
    using held = new DisposableStack();
    const copyOf = async ({ copySource }: LogHandle | GroupHandle) =>
      held.use(new StateCopy(run, await copySource(attempt)));
    const logCopy = await copyOf(log);
    const copies = new Map<string, StateCopy>();
    for (const [name, group] of groups) copies.set(name, await copyOf(group));
    for (const copy of copies.values()) await copy.begin(true);
    await logCopy.begin();
    for (const copy of copies.values()) await copy.seal();
    for await (const page of logCopy.pages()) yield [LOG, page];
    for (const [name, copy] of copies) {
      for await (const page of copy.pages()) yield [name, page];
      for await (const page of copy.pages('tail')) yield [tailOf(name), page];
    }
  });
}

/** Yields the pages of a decision log and its participants. */
export async function* commitPages(
  run: BackupRun,
  log: LogHandle,
  participants: () => Iterable<string>,
  readPage: (participant: string, after: TransactionId) => Promise<ParticipantPage>,
): AsyncGenerator<BackupPage, void> {
  const { pages } = await copyState(run, log.copySource);
  for (const page of pages) yield [LOG, page];
  // An attached handle does not know a participant that is down, and the backup needs it if it has work left.
  const { open } = await decodeLog(run.lifetime.host, new Uint8Array(Buffer.concat(pages)));
  for (const name of new Set([...participants(), ...open.values().flatMap((each) => each.participants)]))
    for (let after: TransactionId | undefined = 0; after !== undefined;) {
      const page = await readPage(name, after);
      const bytes = plainToBytes(page);
      run.copied(bytes.length);
      yield [participantPart(name), bytes];
      after = page.entries.at(-1)?.id;
    }
}

/** Returns the snapshot of a store's group, without the commits that the backup's log lacks. */
export async function restoredGroup(host: ClientHost, backup: OpenBackup, group: string): Promise<Uint8Array> {
  const log = await logOf(host, backup);
  const isIncluded = (request: ParticipantRequest): boolean =>
    request.kind !== 'forget' && request.id < log.next && (request.kind !== 'commit' || isDecided(log, request.id));
  const machine: typeof transactionalStore = {
    ...transactionalStore,
    apply: (state, request, at) =>
      isIncluded(request) ? transactionalStore.apply(state, request, at) : { kind: 'superseded' },
  };
  const tail = await backup.read(tailOf(group));
  return (await rewriteSnapshot(host, machine, await backup.read(group), (_state, replay) => replay(tail))).data;
}

/** Returns the encoded records of a participant, without the commits that the backup's log lacks. */
export async function restoredParticipant(host: ClientHost, backup: OpenBackup, part: string): Promise<Uint8Array> {
  const log = await logOf(host, backup);
  const records: ParticipantRecord[] = [];
  for await (const bytes of backup.pages(part)) {
    const { entries, horizon } = plainFromBytes(bytes) as ParticipantPage;
    for (const entry of entries) {
      const { id, phase } = entry;
      if (id >= log.next) continue;
      if (isDecided(log, id) || (phase !== 'committing' && phase !== 'committed')) records.push(entry);
      else if (phase === 'committing') records.push({ ...entry, phase: 'prepared' });
    }
    if (entries.length === 0) records.push(horizon);
  }
  return plainToBytes(records);
}

const isDecided = ({ open }: DecisionLogState, id: TransactionId): boolean => open.get(id)?.decision !== null;

async function logOf(host: ClientHost, backup: OpenBackup): Promise<DecisionLogState> {
  return await decodeLog(host, await backup.read(LOG));
}

async function decodeLog(host: ClientHost, snapshot: Uint8Array): Promise<DecisionLogState> {
  let log: DecisionLogState | undefined;
  await rewriteSnapshot(host, decisionLog, snapshot, (state) => void (log = state));
  return log as DecisionLogState;
}
