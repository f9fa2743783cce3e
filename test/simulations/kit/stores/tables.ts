/** Opens a service's table, backs it up during commits, and restores it despite kills and mistakes. */
import type { Table, TableChange } from '@troupe/actors/host';
import { type CopyableTable, type LockedTable, lockTable, type OpenBackup } from '@troupe/service-kit';
import { openAnyBackup } from '@troupe/service-kit/internal';
import { drawFault } from '../drive.ts';
import { EPOCH, type LightProcess } from '../light-process.ts';
import type { Site } from '../site.ts';
import { PagedHandle } from './backups.ts';
import { restoreConflict, resultOf, STRAY } from './directories.ts';

type Rows = Map<string, string>;

const KEYS = ['\0', 'a', 'a\0', 'a\0\0', 'b', 'b\0', 'c', 'd', 'e', 'e\0'];
const PLAN = { protocol: 'model', group: 'g', owner: 'g' } as const;
const MISSING = 'TROUPE_STORAGE_MISSING';

const changeOf = ([key, value]: readonly [string, string | undefined]): TableChange => [
  Buffer.from(key),
  value === undefined ? undefined : Buffer.from(value),
];
const rowsOf = (table: Table): Rows =>
  new Map(table.range(Uint8Array.of(0), Uint8Array.of(0xff), 100).map(([key, value]) => [`${key}`, `${value}`]));

export async function useTable(site: Site): Promise<void> {
  const operator = new TableOperator(site);
  for (let round = 0; round < 3; round++) {
    await operator.replaceDirectory();
    for (let left = 4; left > 0; left--) await operator.start();
  }
}

class TableOperator {
  readonly #site: Site;
  readonly #backups: { readonly backup: OpenBackup; readonly rows: Rows }[] = [];
  /** The index of the backup that the directory is meant for, or -1. */
  #intended = -1;
  #rows: Rows = new Map();

  constructor(site: Site) {
    this.#site = site;
  }

  async replaceDirectory(): Promise<void> {
    const drive = this.#site.drive();
    const other = this.#site.run.deal('other file', ['', '', '', ...STRAY, 'notes']);
    await drive.put('/data', undefined);
    if (other !== '') await drive.put(`/data/${other}`, other);
    this.#intended = this.#backups.length - 1;
  }

  async start(): Promise<void> {
    const [site, { run }, drive, process] = [this.#site, this.#site, this.#site.drive(), this.#site.launch()];
    const source = this.#backups[run.oneIn(4, 'another backup') ? run.choose('backup', 2) - 1 : this.#intended];
    const create = !run.oneIn(4, 'no creation');
    const contents = () => Promise.all([drive.disk.list('/data'), drive.disk.exists('/data')]);
    const [names, hasDirectory] = await contents();
    const exists = names.includes('troupe-table') || names.includes('data.mdb');
    const ofEmpty = names.some((name) => !STRAY.includes(name)) ? 'TROUPE_STORAGE_EXISTS' : create ? 'ok' : MISSING;
    const expected = (await restoreConflict(drive, source?.backup.id, exists)) ?? (exists || source ? 'ok' : ofEmpty);
    const isNew = expected === 'ok' && !exists;
    if (isNew) this.#rows = new Map(source && [...source.rows, ['epoch', `${EPOCH * 1_000}`]]);
    const hasFault = isNew && run.oneIn(2, 'fault');
    if (hasFault) process.fault = drawFault(run, { rename: 3, syncDirectory: 1, openTable: 2 });
    process.onDisk = (method) => {
      if (method === 'openTable' && isNew)
        run.expect(
          'the unsynced files',
          drive.unsynced.filter((path) => path.startsWith('/data')),
          [],
        );
    };
    site.note('a table is opened', { names, create, restore: source?.backup.file, fault: process.fault });
    const outcome = await process.attempt(() => this.#open(process, create, source));
    if (!hasFault || process.fault !== undefined) run.expect('the opening of a table', resultOf(outcome), expected);
    if (expected !== 'ok') run.expect('the directory', await contents(), [names, hasDirectory]);
    process.fault = process.onDisk = undefined;
    if (outcome.value) {
      run.expect('the notices', process.logs.length, Number(isNew));
      await this.#use(process, outcome.value);
    }
    process.exit();
  }

  #open({ host }: LightProcess, create: boolean, source?: { backup: OpenBackup; rows: Rows }): Promise<LockedTable> {
    const fill = (table: Table) => table.commit([...(source?.rows ?? [])].map(changeOf));
    return lockTable(host, {
      ...PLAN,
      storage: { directory: 'data', ...(!create && { create }) },
      restore: source && this.#site.run.oneIn(4, 'own source') ? { ...source.backup, fill } : source?.backup,
      raise: (table, _margin, raise) => table.commit([changeOf(['epoch', `${raise(0)}`])]),
    });
  }

  async #use(process: LightProcess, { table, reopen, unlock }: LockedTable): Promise<void> {
    const { run } = this.#site;
    run.expect('the rows', rowsOf(table), this.#rows);
    await this.#commit(table, KEYS.length);
    if (this.#backups.length === this.#intended + 1) await this.#backUp(process, table as CopyableTable);
    if (run.oneIn(12, 'second instance'))
      run.expect(
        'a second instance',
        (await process.attempt(() => this.#open(process, true))).code,
        'TROUPE_STORAGE_LOCKED',
      );
    await table.close();
    const isUnmounted = run.oneIn(4, 'unmounted');
    if (isUnmounted) await process.drive.put('/data', undefined);
    const { code, value } = await process.attempt(reopen);
    run.expect('a reopened table', value ? rowsOf(value) : code, isUnmounted ? MISSING : this.#rows);
    await value?.close();
    unlock();
  }

  #commit(table: Table, changesMax: number): Promise<void> {
    const { run } = this.#site;
    const changes = run.several(
      changesMax,
      () => [run.pick('key', KEYS), run.oneIn(4, 'delete') ? undefined : `${run.nextId()}`] as const,
    );
    for (const [key, value] of changes)
      if (value === undefined) this.#rows.delete(key);
      else this.#rows.set(key, value);
    return table.commit(changes.map(changeOf));
  }

  /** The copy begins during a commit, and further commits follow its pages. */
  async #backUp(process: LightProcess, table: CopyableTable): Promise<void> {
    const { run } = this.#site;
    const [file, commit, current] = [`/backup-${run.nextId()}`, () => this.#commit(table, 3), this.#rows];
    let [rows, copied, reported] = [current, 0, 0];
    await using handle = new PagedHandle(process, async function* (backup) {
      const committing = commit();
      rows = new Map(current);
      for await (const page of table.pages(backup)) {
        copied += page[1].length;
        yield page;
        await committing.then(commit);
      }
    });
    await handle.backup(file, { onProgress: ({ bytes }) => (reported = bytes) });
    run.expect('the progress', reported, copied);
    this.#backups.push({ backup: await openAnyBackup(process.drive.disk, file), rows });
  }
}
