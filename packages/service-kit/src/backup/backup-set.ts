/** Restores the backups of several services into one store. */
import { hash } from 'node:crypto';
import { type Disk, optionInvalid } from '@troupe/actors';
import { serviceError } from '../errors.ts';
import { verifyBackup } from './backup-format.ts';
import { mustMatchBackup, OpenBackup, type RestoreOptions, RestorePlan, restoreOptionsOf } from './restore.ts';
import { RestoredCounters } from './restored-counters.ts';

/**
 * Verifies the files in a `storage.restore` that may be a list. Returns them by kind of service, in alphabetical order.
 *
 * @param names the accepted kinds, each with the name that `from` defaults to
 * @throws (rejects) the errors of `openBackup`
 */
export async function openBackups(
  disk: Disk,
  restore: string | RestoreOptions | readonly (string | RestoreOptions)[],
  definition: string,
  names: Readonly<Record<string, string>>,
): Promise<Map<string, OpenBackup>> {
  const list = [restore].flat();
  if (list.length === 0 || list.includes(undefined as never))
    throw optionInvalid('storage.restore', 'a file or a list of files', restore);
  const backups = new Map<string, OpenBackup>();
  for (const each of list) {
    const optionsFor = (name: string) =>
      restoreOptionsOf({ directory: '', restore: each }, name) as Required<RestoreOptions>;
    const { file } = optionsFor('any');
    const contents = await verifyBackup(disk, file);
    const { service } = contents.header;
    const name = names[service];
    if (name === undefined || backups.has(service)) {
      const message = `Cannot restore ${file}: it is a backup of a '${service}' service. Pass at most one backup of each of these kinds: ${Object.keys(names).join(', ')}.`;
      throw serviceError('TROUPE_BACKUP_MISMATCH', message, { file });
    }
    mustMatchBackup(optionsFor(name), contents.header, { service, definition });
    backups.set(service, new OpenBackup(disk, optionsFor(name), contents));
  }
  return new Map([...backups].sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** Returns one restore that stands for several backups. It has the largest of their margins. */
export function combinedPlan(
  backups: Iterable<OpenBackup>,
  load: RestorePlan['load'] = async () => undefined,
): RestorePlan {
  const all = [...backups];
  const file = all.map((each) => each.file).join(', ');
  const margin = Math.max(...all.map((each) => each.margin));
  const plan = new RestorePlan({ file, margin, from: '' }, hash('sha256', all.map(({ id }) => id).join()), load);
  const newest = all
    .map(({ counters }) => counters.source)
    .reduce((a, b) => ((a.createdAt ?? 0) < (b.createdAt ?? 0) ? b : a));
  return Object.assign(plan, { counters: new RestoredCounters({ ...newest, margin }) });
}
