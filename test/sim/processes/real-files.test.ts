import * as fs from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { defaultChooser } from '@troupe/sim';
import { createSystem } from 'troupe';
import * as pbft from 'troupe/pbft';
import { runProcesses } from 'troupe/sim';
import { afterEach, expect, it } from 'vitest';
import { suiteDirectory, testDirectory } from '../../directories.ts';
import { Prober } from '../../service-kit/fixtures/probe.ts';
import { resultOf } from '../node/scenario.fixture.ts';

const root = suiteDirectory();
const [kept, other] = [join(root, 'kept'), join(root, 'other')];
fs.writeFileSync(kept, 'real data');

afterEach(() => {
  expect([fs.readdirSync(root), fs.readFileSync(kept, 'utf8')]).toEqual([['kept'], 'real data']);
});

/** Runs `request` in a simulated process, and returns the message of the violation. */
async function violationOf(request: () => unknown): Promise<string | undefined> {
  const { violation } = await runProcesses<{ a: object }, undefined>(
    {
      name: 'real-files',
      processes: { a: () => ({}) },
      faults: false,
      async run(world) {
        await world.whenUp('a');
        await world.call('a', request);
      },
    },
    defaultChooser,
  );
  return violation?.message;
}

it.each<[string, () => unknown]>([
  ['fs.openSync', () => fs.openSync(kept, 'w')],
  ['fs.openSync', () => fs.openSync(kept, 'r+')],
  ['fs.openSync', () => fs.openSync(other, fs.constants.O_CREAT)],
  ['fs.chmodSync', () => fs.chmodSync(kept, 0o600)],
  ['fs.mkdtempDisposableSync', () => fs.mkdtempDisposableSync(other)],
])('%s cannot change a real file (%#)', async (_name, request) => {
  expect(await violationOf(request)).toBeUndefined();
});

it.each<[string, () => unknown]>([
  ['fs.symlinkSync', () => fs.symlinkSync(kept, other)],
  ['fs.cpSync', () => fs.cpSync(kept, other)],
  ['fs.fchmod', () => fs.promises.open(kept).then((file) => file.chmod(0o600))],
])('rejects %s', async (name, request) => {
  expect(await violationOf(request)).toContain(`Cannot call ${name}`);
});

it.each(['exec', 'prepare'] as const)('rejects %s on an SQLite file', async (method) => {
  const directory = testDirectory();
  using database = new DatabaseSync(join(directory, 'database'));
  expect(await violationOf(() => database[method]('CREATE TABLE t (a)'))).toContain(
    `Cannot call DatabaseSync.${method}`,
  );
  expect(database.prepare('SELECT name FROM sqlite_master').all()).toEqual([]);
});

it('allows synchronous reads and a database in memory', async () => {
  const request = (): void => {
    expect(String(fs.readFileSync(kept))).toBe('real data');
    fs.closeSync(fs.openSync(kept, fs.constants.O_RDONLY));
    using database = new DatabaseSync(':memory:');
    database.exec('CREATE TABLE t (a)');
  };
  expect(await violationOf(request)).toBeUndefined();
});

it('gives a database in memory the simulated clock and randomness', async () => {
  const query = (): unknown => {
    using database = new DatabaseSync(':memory:');
    database.exec(`CREATE TABLE t (at DEFAULT CURRENT_TIMESTAMP, id DEFAULT (hex(randomblob(8)) || random()));
      CREATE INDEX days ON t (date(at)); INSERT INTO t DEFAULT VALUES`);
    return database.prepare("SELECT *, date('now', '+1 day') AS next, unixepoch() AS seconds FROM t").get();
  };
  const row = await resultOf(query);
  expect(row).toMatchObject({ at: '2024-01-01 00:00:00', next: '2024-01-02', seconds: 1_704_067_200 });
  expect(await resultOf(query)).toEqual(row);
  expect(await resultOf(query, 2)).not.toEqual(row);
});

it('keeps backups and key files on the simulated disk', async () => {
  const request = async (): Promise<void> => {
    const nodes = ['n1'];
    const keys = pbft.generateKeys({ nodes });
    await pbft.writeKeys(other, keys);
    expect((await pbft.readKeys(other)).replicas).toEqual(keys.replicas);

    const system = await createSystem({ nodes });
    const restore = join(other, 'backup');
    const first = await Prober.start(system, { nodes, storage: { directory: join(other, 'first') } });
    await first.request({ kind: 'put', key: 'colour', value: 'blue' });
    await first.backup(restore);
    await first.close();
    const second = await Prober.start(system, { nodes, storage: { directory: join(other, 'second'), restore } });
    expect(await second.request({ kind: 'get', key: 'colour' })).toBe('blue');
  };
  expect(await violationOf(request)).toBeUndefined();
});
