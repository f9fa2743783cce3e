/** The command installs its guards before it loads any module, unlike `runProcesses`. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect, it } from 'vitest';
import { project, troupeSim } from './command.fixture.ts';

const REJECTED = [
  "new DatabaseSync('app.db').exec('DELETE FROM outbox')",
  "new DatabaseSync('new.db')",
  'closed.open()',
  "early.exec('DELETE FROM outbox')",
  'statement.run()',
  'sql.run`DELETE FROM outbox`',
  `memory.exec("/* first */ ATTACH 'app.db' AS app; DELETE FROM app.outbox")`,
  `memory.prepare("VACUUM INTO 'new.db'").run()`,
  "backup(memory, 'app.db')",
  "execSync('echo > new.txt')",
  `new Worker("require('fs').writeFileSync('new.txt', '')", { eval: true })`,
];

it('troupe sim rejects native access to real files', () => {
  const folder = project({
    'simulation.mjs': `
      import { execSync } from 'node:child_process';
      import { backup, DatabaseSync } from 'node:sqlite';
      import { Worker } from 'node:worker_threads';
      const [early, memory] = [new DatabaseSync('app.db'), new DatabaseSync(':memory:')];
      const closed = new DatabaseSync('new.db', { open: false });
      const [statement, sql] = [early.prepare('DELETE FROM outbox'), early.createTagStore()];
      const calls = [${REJECTED.map((call) => `() => ${call}`)}];
      const a = () => calls.forEach((call, index) => {
        try { call(); } catch (error) { console.log('call', index, error.code); }
      });
      export default { name: 'guards', faults: false, processes: { a }, run: (world) => world.whenUp('a') };`,
  });
  using database = new DatabaseSync(join(folder, 'app.db'));
  database.exec("CREATE TABLE outbox AS SELECT 'mail'");
  const contents = () => [readdirSync(folder), readFileSync(join(folder, 'app.db'), 'hex')];
  const before = contents();
  const { status, stdout } = troupeSim(folder, ['--seeds=1', '--json']);
  expect(REJECTED.filter((_, index) => !stdout.includes(`call ${index} TROUPE_SIM_ESCAPE`))).toEqual([]);
  expect([status, contents()]).toEqual([1, before]);
});
