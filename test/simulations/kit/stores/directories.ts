/** Starts services in directories that are empty, hold other data, or hold what an interrupted start has left. */
import { Lifetime, placeRestored, prepareDirectory } from '@troupe/service-kit';
import { markInUse } from '@troupe/service-kit/internal';
import { type Drive, drawFault } from '../drive.ts';
import type { LightProcess } from '../light-process.ts';
import { CODES, type Site } from '../site.ts';

export const STRAY: readonly string[] = ['.gitkeep', 'lost+found'];
const MARKER = '.troupe-creating';
const CLAIM = '.troupe-restored';

interface Start {
  readonly protocol: string;
  readonly lastPart: string;
  readonly create: boolean;
  readonly restore: string | undefined;
  /** Whether any unknown file counts as other data. */
  readonly isStrict: boolean;
  /** The directory of another service that runs in the process. */
  readonly inUse: string | undefined;
}

/** Returns why `/data` does not suit a start with or without a restore, if it does not. */
export async function restoreConflict(
  drive: Drive,
  restore: string | undefined,
  isComplete: boolean,
): Promise<string | undefined> {
  const claimed: string | undefined = JSON.parse((await drive.read(`/data/${CLAIM}`)) ?? '{}').restore;
  if (claimed === restore || (isComplete && restore === undefined)) return undefined;
  if (claimed !== undefined && !isComplete) return 'an unfinished restore';
  const names = await drive.disk.list('/data');
  return names.every((name) => STRAY.includes(name) || name === `${CLAIM}.part`) ? undefined : 'other data';
}

/** Distinguishes the two causes of TROUPE_RESTORE_MISMATCH, which have different remedies. */
export const resultOf = ({ code, error }: { readonly code: string; readonly error?: Error }): string =>
  (code === 'TROUPE_RESTORE_MISMATCH' && /an unfinished restore|other data/.exec(`${error}`)?.[0]) || code;

export async function prepareDirectories(site: Site): Promise<void> {
  const [{ run }, drive] = [site, site.drive()];
  const lastPart = run.pick('last part', ['store.json', 'store.json', 'log']);
  const [restore, isStrict] = [run.pick('restore', [undefined, undefined, 'one']), run.oneIn(3, 'strict')];
  const other = run.deal('other data', ['', '', ...STRAY, 'notes', 'transactions.json', 'volume', 'volume']);
  if (other === 'volume') await drive.disk.openVolume({ path: '/data/volume', owner: 'h', create: true });
  else if (other !== '') await drive.put(`/data/${other}`, other);
  for (let left = 5; left > 0; left--) {
    const inUse = run.pick('in use', [undefined, undefined, '/data', '/data/volume']);
    const mistake = run.pick('mistake', [
      {},
      {},
      {},
      { protocol: 'other' },
      { restore: undefined },
      { restore: 'two' },
    ]);
    const start = {
      protocol: 'model',
      lastPart,
      create: !run.oneIn(4, 'no creation'),
      restore,
      isStrict,
      inUse,
      ...mistake,
    };
    const [process, expected] = [site.launch(), await predict(drive, start)];
    const hasFault = expected === 'created' && !run.oneIn(3, 'no fault');
    if (hasFault) process.fault = drawFault(run, { rename: 3, syncDirectory: 3, remove: 2 });
    site.note('a directory is prepared', { other, ...start, fault: process.fault });
    // A power loss can bring back another service's marker, if the one that replaced it was never synced.
    const mayLoseMarker = process.fault?.kind === 'power loss' && drive.unsynced.includes(`/data/${MARKER}`);
    const outcome = await process.attempt(() => open(site, process, start));
    if (hasFault && process.fault === undefined) {
      const next = await predict(drive, start);
      if (!mayLoseMarker || next !== CODES.foreign)
        run.expect('whether the start can be repeated', /created|opened/.test(next), true);
      continue;
    }
    run.expect('the start', outcome.value ?? resultOf(outcome), expected);
    const notices = process.logs.map(({ text }) => text.split(' ')[0]);
    run.expect('the notices', notices, expected === 'created' ? [start.restore ? 'restored' : 'created'] : []);
    if (outcome.value) run.expect('whether the marker is left', await drive.disk.exists(`/data/${MARKER}`), false);
    if (expected === 'created') run.expect('the unsynced files', drive.unsynced, []);
  }
}

async function predict(drive: Drive, { protocol, lastPart, create, restore, isStrict, inUse }: Start): Promise<string> {
  const names = await drive.disk.list('/data');
  const conflict = await restoreConflict(drive, restore, names.includes(lastPart));
  if (conflict !== undefined || names.includes(lastPart)) return conflict ?? 'opened';
  const isResumed = JSON.parse((await drive.read(`/data/${MARKER}`)) ?? '{}').protocol === protocol;
  const isOther = (name: string): boolean => {
    if (STRAY.includes(name) || name.startsWith('.')) return false;
    if (isStrict || (name === 'transactions.json' && inUse !== '/data')) return true;
    const isNeighbour = lastPart === 'store.json' && (inUse === '/data' || inUse === `/data/${name}`);
    return (name === 'volume' || name === 'first') && !isNeighbour;
  };
  if (!isResumed && names.some(isOther)) return CODES.foreign;
  return create || restore !== undefined ? 'created' : 'TROUPE_STORAGE_MISSING';
}

/** The store has a volume and a last part. */
async function open(site: Site, process: LightProcess, start: Start): Promise<string> {
  const [{ host, drive }, { protocol, lastPart, create, restore, isStrict, inUse }] = [process, start];
  const neighbour = new Lifetime(host, 'h');
  markInUse(neighbour, inUse ?? '/data');
  if (inUse === undefined) await neighbour.close();
  const directory = await prepareDirectory(host, {
    protocol,
    group: 'g',
    lastPart,
    storage: { directory: 'data', ...(!create && { create }) },
    restore: restore === undefined ? undefined : { file: restore, id: restore },
    foreign: CODES.foreign,
    ...(isStrict && { isForeign: () => true }),
  });
  if (!directory.isNew) return 'opened';
  site.run.expect('the unsynced files before any data', drive.unsynced, []);
  await placeRestored(
    host.disk,
    '/data/first',
    async (path) => void (await host.disk.openVolume({ path, owner: 'g', create: true })),
  );
  await placeRestored(host.disk, `/data/${lastPart}`, (path) => host.disk.writeFile(path, lastPart));
  site.run.expect('the unsynced parts', drive.unsynced, []);
  await directory.created();
  return 'created';
}
