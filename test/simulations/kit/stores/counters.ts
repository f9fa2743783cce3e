/** Restores backups again and again under wrong clocks, and predicts the values from which counters continue. */
import { RestorePlan } from '@troupe/service-kit';
import { combinedPlan, RestoredCounters } from '@troupe/service-kit/internal';
import { EPOCH } from '../light-process.ts';
import type { Site } from '../site.ts';

const FILE = '/backups/.last-troupe-restore';
const MARGIN = 1e12;
const SKEW = 60_000;
const TIME_MAX = 7e12;
const load = async (): Promise<undefined> => undefined;

export async function restoreCounters(site: Site): Promise<void> {
  const [{ run }, drive] = [site, site.drive()];
  /** The time in the file beside the backups. */
  let recorded = 0;
  for (let left = 12; left > 0; left--) {
    const process = site.launch();
    const sources = run.several(3, () => ({
      createdAt: EPOCH + run.choose('backup time', 3) * 1e6,
      margin: MARGIN * run.pick('margin', [1, 1, 5]),
    }));
    const plans = sources.map(
      ({ createdAt, margin }) => new RestorePlan({ file: '/backups/file', margin, from: 'g' }, 'sum', load, createdAt),
    );
    const createdAt = Math.max(...sources.map((each) => each.createdAt));
    const margin = Math.max(...sources.map((each) => each.margin));
    const directory = run.pick('directory', ['writable', 'writable', 'writable', 'full', 'damaged', 'none']);
    const counters =
      directory === 'none' ? new RestoredCounters({ createdAt, margin }) : combinedPlan(plans, load).counters;
    run.expect('a counter without an agreed time', counters.raise(7), 7 + margin);
    if (directory === 'damaged') {
      await drive.put(
        FILE,
        run.deal('damage', ['{', `{"time":"${2 * EPOCH}"}`, `{"time":${TIME_MAX + 1}}`, undefined]),
      );
      recorded = 0;
    }
    const known = Math.max(createdAt - SKEW, directory === 'none' ? 0 : recorded);
    process.wall = run.deal('clock', [known, known, known - 1, 0, known + 1e5, known + 1e8, TIME_MAX, TIME_MAX + 1]);
    site.note('counters are restored', { directory, known, wall: process.wall });
    const isBehind = process.wall < known;
    const time = isBehind ? known + MARGIN / 1_000 : Math.max(process.wall, createdAt);
    if (directory === 'full') drive.disk.fill();
    const { code, value = code } = await process.attempt(() => counters.chooseTime(process.host));
    drive.disk.free();
    run.expect('the time of a restore', value, time > TIME_MAX ? 'TROUPE_RESTORE_MISMATCH' : time);
    if (code !== 'ok') continue;
    run.expect('the warnings about the clock', process.logs.length, Number(isBehind));
    if (directory === 'writable' || directory === 'damaged') recorded = time;
    await expectRaised(site, new RestoredCounters(counters.source, counters.time), { createdAt, margin, time });
  }
}

async function expectRaised(
  site: Site,
  counters: RestoredCounters,
  { createdAt, margin, time }: Readonly<Record<'createdAt' | 'margin' | 'time', number>>,
): Promise<void> {
  const process = site.launch();
  const withAge = margin + (time - createdAt) * 1_000;
  const raise = (counter: number) =>
    process.attempt(() => counters.raise(counter)).then(({ code, value }) => value ?? code);
  const [clock, fromClock] = [createdAt * 1_000, time * 1_000 + margin - MARGIN];
  site.run.expect(
    'the margin and the raised counters',
    [counters.margin, ...(await Promise.all([0, clock, clock + 1, Number.MAX_SAFE_INTEGER].map(raise)))],
    [withAge, fromClock, fromClock, clock + 1 + withAge, 'TROUPE_BACKUP_MISMATCH'],
  );
}
