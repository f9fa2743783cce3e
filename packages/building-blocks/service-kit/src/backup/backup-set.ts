/** Restores the backups of several services into one store. */
import { hash } from 'node:crypto';
import { type OpenBackup, RestorePlan } from './restore.ts';
import { RestoredCounters } from './restored-counters.ts';

/** Returns one restore that stands for several backups. It has the largest of their margins. */
export function combinedPlan(
  backups: Iterable<Pick<OpenBackup, 'file' | 'id' | 'margin' | 'counters'>>,
  load: RestorePlan['load'],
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
