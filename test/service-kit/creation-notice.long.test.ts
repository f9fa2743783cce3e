import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';

function startLocks(directory: string, options = {}) {
  const program = `
    import { createSystem } from 'troupe';
    import * as lock from 'troupe/lock';
    await using system = await createSystem(${JSON.stringify({ ...options })});
    await using locks = await lock.start(system, { storage: ${JSON.stringify({ directory })} });`;
  const { status, stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', program], {
    encoding: 'utf8',
    cwd: import.meta.dirname,
  });
  expect([status, stdout], stderr).toEqual([0, '']);
  return stderr
    .split('\n')
    .filter((line) => line.includes('"level":30'))
    .map((line) => JSON.parse(line));
}

it('reports a new store on stderr, unless the program sets a higher level', () => {
  const path = testDirectory();
  expect(startLocks(path)).toMatchObject([{ msg: 'created a new, empty store', name: 'locks', path }]);
  expect(startLocks(path)).toEqual([]);
  expect(startLocks(testDirectory(), { logLevel: 'warn' })).toEqual([]);
});
