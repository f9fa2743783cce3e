/** Takes backups that are cancelled, time out or meet a failing disk, and opens them after damage or for another service. */
import { hash } from 'node:crypto';
import {
  type BackupPage,
  type BackupRun,
  type BackupSource,
  DurableHandle,
  encodeBackup,
  Lifetime,
  type OpenBackup,
  openBackup,
  restoring,
  TIMEOUT_DEFAULT,
} from '@troupe/service-kit';
import { RESTART } from '@troupe/service-kit/internal';
import { collect } from '../../model/run.ts';
import { drawFault } from '../drive.ts';
import type { LightProcess } from '../light-process.ts';
import type { Site } from '../site.ts';

export const SUBJECT = { service: 'model', definition: 'one' } as const;
const FILE = '/backups/monday';
const PARTS = ['', 'state', '\u00e9'];
const CHECKSUM_BYTES = 32;
const MALFORMED = 'TROUPE_BACKUP_MALFORMED';

/** The events during a backup, and their results. */
const EVENTS = {
  none: 'ok',
  abort: 'TROUPE_SERVICE_CANCELLED',
  close: 'TROUPE_SERVICE_CLOSED',
  timeout: 'TROUPE_SERVICE_TIMEOUT',
  'another file': 'TROUPE_BACKUP_FAILED',
} as const;

export class PagedHandle extends DurableHandle {
  readonly #pages: (run: BackupRun) => AsyncIterable<BackupPage>;

  constructor({ host }: LightProcess, pages: (run: BackupRun) => AsyncIterable<BackupPage>) {
    super(new Lifetime(host, 'g'));
    this.#pages = pages;
  }

  async status(): Promise<void> {}

  protected backupSource(): BackupSource {
    return (run) => encodeBackup(run, SUBJECT, this.#pages(run));
  }
}

export async function backUpAndOpen(site: Site): Promise<void> {
  const [{ run }, drive] = [site, site.drive()];
  const pages = run.several(6, (): BackupPage => {
    const data = Buffer.alloc(run.pick('page bytes', [0, 1, 50, 300]), `${run.nextId()}`);
    return [run.pick('part', PARTS), run.oneIn(6, 'restart') ? RESTART : data];
  });
  await drive.disk.makeDirectory('/backups');
  while (!(await backUp(site, pages)))
    await drive.put('/backups', undefined).then(() => drive.disk.makeDirectory('/backups'));
  const bytes = Buffer.from((await drive.disk.readFile(FILE)) as Uint8Array);
  const kept = pages.slice(pages.findLastIndex(([, data]) => data === RESTART) + 1);
  await read(site, (await open(site, 'none', bytes)) as OpenBackup, kept, bytes);
  for (let left = 3; left > 0; left--) await open(site, run.deal('mistake', Object.keys(MISTAKES) as Mistake[]), bytes);
}

/** Returns whether there is a backup. */
async function backUp(site: Site, pages: readonly BackupPage[]): Promise<boolean> {
  const [{ run }, drive, process, controller] = [site, site.drive(), site.launch(), new AbortController()];
  const event = run.deal('backup event', [...(Object.keys(EVENTS) as (keyof typeof EVENTS)[]), 'none', 'none', 'none']);
  /** The page during which the event happens, or -1 for before the call. */
  const at = run.oneIn(3, 'before the call') ? -1 : run.choose('page', pages.length);
  const timeout = event === 'timeout' && at < 0 ? 0 : event === 'timeout' || run.oneIn(2, 'timeout') ? 500 : undefined;
  const signal = event === 'abort' || run.oneIn(2, 'signal') ? { signal: controller.signal } : {};
  const happen = async (): Promise<void> => {
    if (event === 'abort') controller.abort();
    if (event === 'close') await handle.close();
    if (event === 'timeout') await site.sleep(timeout as number);
    if (event === 'another file') await drive.put(FILE, event);
  };
  const progress: number[] = [];
  let unwritten = 0;
  process.onDisk = () => (unwritten = 0);
  const handle = new PagedHandle(process, async function* (backup) {
    using _copy = { [Symbol.dispose]: process.hold('copy') };
    for (const [index, page] of pages.entries()) {
      const left = timeout === undefined ? TIMEOUT_DEFAULT : begin + timeout - run.world.now;
      run.expect('the limits of a request', backup.limits(), { timeout: left, ...signal });
      run.expect('whether pages pile up in memory', unwritten >= site.thresholds.writeBytes, false);
      if (index === at) await happen();
      backup.copied(1);
      unwritten += page[1].length;
      yield page;
    }
  });
  if (at < 0) await happen();
  const hasFault = event === 'none' && run.oneIn(2, 'disk fault');
  if (hasFault)
    process.fault = drawFault(run, { exists: 2, writeFile: 1, appendFile: 3, lock: 1, rename: 1, syncDirectory: 2 });
  site.note('a backup', { event, at, fault: process.fault });
  const begin = run.world.now;
  const { code, value } = await process.attempt(() =>
    handle.backup(FILE, {
      ...signal,
      ...(timeout !== undefined && { timeout }),
      onProgress: ({ bytes }) => progress.push(bytes),
    }),
  );
  if (code === 'killed') return await drive.disk.exists(FILE);
  const hasFailed = hasFault && process.fault === undefined;
  run.expect('a backup', code, hasFailed ? 'TROUPE_BACKUP_FAILED' : EVENTS[event]);
  const length = event === 'none' || (event === 'another file' && at >= 0) ? pages.length : at + 1;
  if (!hasFailed)
    run.expect(
      'the progress',
      progress,
      Array.from({ length }, (_, index) => index + 1),
    );
  run.expect('the files', await drive.disk.list('/backups'), value || event === 'another file' ? ['monday'] : []);
  const bytes = Buffer.from((await drive.disk.readFile(FILE)) ?? []);
  if (event === 'another file') run.expect('the other file', bytes.toString(), event);
  const checksum = hash('sha256', bytes.subarray(0, -CHECKSUM_BYTES));
  if (value)
    run.expect('the summary and the unsynced files', [value, drive.unsynced], [{ bytes: bytes.length, checksum }, []]);
  await handle.close();
  process.exit();
  return value !== undefined;
}

const MISTAKES = {
  none: 'ok',
  'any definition': 'ok',
  renamed: 'ok',
  'no restore': 'ok',
  service: 'TROUPE_BACKUP_MISMATCH',
  definition: 'TROUPE_BACKUP_MISMATCH',
  name: 'TROUPE_BACKUP_MISMATCH',
  missing: 'TROUPE_BACKUP_MISSING',
  truncated: MALFORMED,
  extended: MALFORMED,
  'changed byte': MALFORMED,
  'changed length': MALFORMED,
  'newer format': MALFORMED,
  'other format': MALFORMED,
} as const;
type Mistake = keyof typeof MISTAKES;

function damaged({ run }: Site, mistake: Mistake, bytes: Buffer): Uint8Array | undefined {
  const at = run.choose('offset', bytes.length);
  const rewritten = (from: string, to: string): Buffer => {
    const body = Buffer.from(bytes.toString('latin1', 0, bytes.length - CHECKSUM_BYTES).replace(from, to), 'latin1');
    return Buffer.concat([body, hash('sha256', body, 'buffer')]);
  };
  if (mistake === 'truncated') return bytes.subarray(0, run.pick('length', [at, -CHECKSUM_BYTES - 1, -1]));
  if (mistake === 'extended') return Buffer.concat([bytes, Buffer.alloc(1)]);
  if (mistake === 'changed byte') return bytes.with(at, ~(bytes[at] as number));
  if (mistake === 'changed length') return bytes.with(-CHECKSUM_BYTES - 4, 1 + run.choose('frame length', 5));
  if (mistake === 'newer format') return rewritten('"version":1', '"version":2');
  if (mistake === 'other format') return rewritten('BACK', 'SNAP');
  return mistake === 'missing' ? undefined : bytes;
}

async function open(site: Site, mistake: Mistake, bytes: Buffer): Promise<OpenBackup | undefined> {
  const process = site.launch();
  site.note('a backup is opened', mistake);
  await site.drive().put(FILE, damaged(site, mistake, bytes));
  const owner = { host: process.host, name: mistake === 'name' || mistake === 'renamed' ? 'h' : 'g' };
  const storage = { directory: 'data', restore: mistake === 'renamed' ? { file: FILE, from: 'g' } : FILE };
  const subject = { ...SUBJECT, [mistake]: 'other', ...(mistake === 'any definition' && { definition: undefined }) };
  const given = mistake === 'no restore' ? site.run.pick('storage', ['memory', { directory: 'data' }]) : storage;
  const { code, value } = await process.attempt(() => openBackup(owner, given, subject));
  site.run.expect('the opening of a backup', code, MISTAKES[mistake]);
  return value;
}

async function read(site: Site, backup: OpenBackup, pages: readonly BackupPage[], bytes: Buffer): Promise<void> {
  const [{ run }, process] = [site, site.launch()];
  const pagesOf = (part: string): Uint8Array[] => pages.flatMap(([name, data]) => (name === part ? [data] : []));
  for (const part of PARTS) {
    const plan = backup.plan(run.pick('source', [part, () => backup.read(part)]));
    const found = [backup.has(part), await collect(backup.pages(part)), await plan.load()];
    run.expect('a part', found, [
      pagesOf(part).length > 0,
      pagesOf(part),
      new Uint8Array(Buffer.concat(pagesOf(part))),
    ]);
    const id = `${bytes.subarray(-CHECKSUM_BYTES).toString('hex')}+${1e12}`;
    run.expect('a plan', [plan.file, plan.id, plan.margin], [FILE, id, 1e12]);
    const [storage, restore] = [
      run.pick('storage', ['memory', { directory: 'data' }]),
      run.pick('plan', [plan, undefined]),
    ];
    run.expect(
      'the storage of a group',
      restoring(storage, restore),
      restore && storage !== 'memory' ? { ...storage, restore } : storage,
    );
  }
  await site.drive().put(FILE, run.pick('replacement', [bytes.map((byte) => ~byte), '']));
  for (const part of PARTS) {
    const { code } = await process.attempt(() => backup.read(part));
    run.expect(
      'a part of a file that has changed',
      code,
      pagesOf(part).some(({ length }) => length > 0) ? MALFORMED : 'ok',
    );
  }
}
