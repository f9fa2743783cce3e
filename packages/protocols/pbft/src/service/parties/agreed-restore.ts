/**
 * A restore that trusts no other party's file. Each party takes its own backup. Those differ in their times, so the
 * roster has the times to use, and the digest of the state that every backup must contain.
 */
import { createHash } from 'node:crypto';
import { optionInvalid } from '@troupe/actors';
import { currentProcess } from '@troupe/actors/host';
import { TroupeError } from '@troupe/protocol';
import { STATE } from '@troupe/replication';
import { currentDisk, type OpenBackup, openBackup } from '@troupe/service-kit';
import { RestoredCounters, verifyBackup } from '@troupe/service-kit/internal';
import { positionIn, type RestorePoint } from '../backup.ts';
import { createRoster, type Roster, type RosterEntry, type RosterRestore } from './roster.ts';

/**
 * Builds the roster of a group that continues from a backup, as `troupe pbft roster --restore` does. Use it to replace a
 * member or a key. The result contains the current time, so one party builds it and sends it to the others.
 *
 * @param entries the parties of the new group, as for `createRoster`
 * @param backup the path of a backup that was taken after `handle.seal()`
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_PBFT_ROSTER_INVALID, TROUPE_BACKUP_…
 */
export async function createRosterFromBackup(entries: readonly RosterEntry[], backup: string): Promise<Roster> {
  const roster = createRoster(entries);
  if (typeof backup !== 'string') throw optionInvalid('backup', 'the path of a file', backup);
  const now = Math.floor(currentProcess()?.host.clock.wall() ?? Date.now());
  return { ...roster, restore: await describeBackup(await openAnyBackup(backup), now) };
}

/** Opens the backup of any PBFT group. @throws (rejects) TROUPE_BACKUP_… */
export async function openAnyBackup(file: string): Promise<OpenBackup> {
  const disk = currentDisk();
  const { name } = (await verifyBackup(disk, file)).header;
  const expected = { service: 'pbft', definition: undefined };
  return (await openBackup({ host: { disk }, name }, { directory: '.', restore: file }, expected)) as OpenBackup;
}

/** Returns the roster's description of a backup that is restored at the time `now`. */
export async function describeBackup(backup: OpenBackup, now: number): Promise<RosterRestore> {
  const digest = createHash('sha256');
  for await (const page of backup.pages(STATE)) digest.update(page);
  const takenAt = Math.floor(backup.counters.source.createdAt ?? 0);
  return { state: digest.digest('hex'), ...(await positionIn(backup)), takenAt, restoredAt: Math.max(now, takenAt) };
}

/** Checks a party's backup against the roster. @throws (rejects) TROUPE_RESTORE_MISMATCH, TROUPE_OPTION_INVALID */
export async function agreedPoint({ restore }: Roster, backup: OpenBackup): Promise<RestorePoint> {
  const { file } = backup;
  const mismatch = (why: string): Error =>
    new TroupeError('TROUPE_RESTORE_MISMATCH', `Cannot restore ${file}: ${why}`, { data: { file } });
  if (restore === undefined)
    throw mismatch(
      'the roster names no backup. Build one with createRosterFromBackup, or with: troupe pbft roster --restore',
    );
  const own = await describeBackup(backup, 0);
  if (own.state !== restore.state || own.index !== restore.index)
    throw mismatch(
      'its state is not the one in the roster. Seal the group with handle.seal(), and take the backups again.',
    );
  if (own.time > restore.time)
    throw mismatch("it is later than the roster's backup. Build the roster from the last one.");
  const { margin } = backup.counters.source;
  if (margin !== new RestoredCounters({}).margin) throw optionInvalid('storage.restore.margin', 'absent', margin);
  const counters = new RestoredCounters({ createdAt: restore.takenAt }, restore.restoredAt);
  return { index: restore.index, time: restore.time, counters };
}
