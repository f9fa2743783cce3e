/** The backup of a PBFT group: the machine's snapshot, and the position at which it was taken. */
import { type NodeId, TroupeError } from '@troupe/protocol';
import { type CopySource, incrementally, STATE } from '@troupe/replication';
import { statePages } from '@troupe/replication/internal';
import {
  type BackupPage,
  type BackupRun,
  type BackupSource,
  type ClientHost,
  encodeBackup,
  type OpenBackup,
} from '@troupe/service-kit';
import { plainFromBytes, plainToBytes, restoreInTurns, type StateMachine } from '@troupe/state-machine';
import { mustReadSnapshot, ownSnapshots, stopsMember } from '@troupe/state-machine/internal';
import { firstSnapshot } from '../core/checkpoints.ts';
import { RECORD_VERSION } from '../core/durable.ts';
import { type PbftOptions, type PbftRecord, pbftSettings } from '../index.ts';
import { cryptographyOf } from './cryptography.ts';
import { serviceError } from './errors.ts';
import { type KeySet, keysAdvice } from './keys.ts';
import { checkpointOf } from './replica-machine.ts';

const POSITION = 'position';
const FOUNDERS = 'founders';

const signingKeysOf = ({ replicas, clients }: KeySet): string[] =>
  [...replicas, ...clients].map(({ signing }) => signing);

/** @param founders the key set with which the group was created */
export function pbftBackup(definition: string, source: CopySource, founders: KeySet): BackupSource {
  async function* pagesOf(run: BackupRun): AsyncGenerator<BackupPage, void> {
    const position = yield* statePages(run, source, STATE);
    yield [POSITION, plainToBytes(position)];
    yield [FOUNDERS, plainToBytes(signingKeysOf(founders))];
  }
  return (run) => encodeBackup(run, { service: 'pbft', definition }, pagesOf(run));
}

/** Where a restored group continues. It must be equal on all replicas. */
export interface RestorePoint extends Pick<OpenBackup, 'counters'> {
  readonly index: number;
  readonly time: number;
}

export async function positionIn(backup: OpenBackup): Promise<Pick<RestorePoint, 'index' | 'time'>> {
  const [index, time] = plainFromBytes(await backup.read(POSITION)) as [number, number];
  return { index, time };
}

/**
 * A signature names only the group. With the same name and keys, a new group would accept the old group's requests, votes
 * and member changes. Release 0.8 recorded only the keys of replicas, and only after a member change.
 */
export async function mustNotReuseKeys(backup: OpenBackup, group: string, keys: KeySet): Promise<void> {
  if (backup.header.name !== group || !backup.has(FOUNDERS)) return;
  const founders = plainFromBytes(await backup.read(FOUNDERS)) as string[];
  if (!signingKeysOf(keys).some((key) => founders.includes(key))) return;
  throw serviceError(
    'TROUPE_PBFT_KEYS_MISSING',
    `Cannot restore '${group}' with keys of the group that took the backup, because the signatures of that group would be valid in the new one. ${keysAdvice(keys.replicas.map(({ name }) => name))}`,
  );
}

/**
 * Returns the first record of every replica. It holds no signature, so the new group may have other keys.
 *
 * @throws (rejects) TROUPE_BACKUP_MISMATCH if the machine cannot read the state
 */
export async function restoredRecord(
  host: ClientHost,
  backup: OpenBackup,
  machine: StateMachine<unknown, never, never, unknown, unknown>,
  options: Omit<PbftOptions, 'self'>,
  keys: KeySet,
  point?: RestorePoint,
): Promise<PbftRecord> {
  const { file } = backup;
  const { index, time, counters } = point ?? { ...(await positionIn(backup)), counters: backup.counters };
  let data = await backup.read(STATE);
  try {
    const snapshots = ownSnapshots(machine);
    mustReadSnapshot(machine, data);
    const state = await incrementally(host, restoreInTurns(snapshots, data));
    machine.raiseCounters?.(state, counters.margin, counters.raise);
    data = await incrementally(host, checkpointOf(snapshots, state));
  } catch (cause) {
    if (stopsMember(cause)) throw cause;
    const message = `Cannot restore ${file}: the machine rejected its state: ${(cause as Error).message}`;
    throw new TroupeError('TROUPE_BACKUP_MISMATCH', message, { data: { file }, cause });
  }
  const settings = pbftSettings({ ...options, self: options.nodes[0] as NodeId });
  const snapshot = await incrementally(
    host,
    firstSnapshot({ settings, cryptography: cryptographyOf(keys) }, index, time, data),
  );
  return { version: RECORD_VERSION, number: 1, changes: [{ kind: 'snapshot', snapshot }] };
}
