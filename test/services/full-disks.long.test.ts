/** Services on real files that cannot be written. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';

const canLimit = spawnSync('prlimit', ['--version']).status === 0;

it.skipIf(!canLimit).each([
  ['raft', 3],
  ['saga with a local log', 1],
  ['entity with a local table', 1],
])('%s: each member reports a full disk once, and a backup works (needs prlimit)', (id, members) => {
  const program = join(import.meta.dirname, 'fixtures/full-disk.ts');
  const { status, stdout, stderr } = spawnSync(process.execPath, [program, testDirectory(), id], { encoding: 'utf8' });
  expect(status, stderr).toBe(0);
  const { reports, holds } = JSON.parse(stdout);
  expect(holds).toBe(true);
  expect(Math.max(...Object.values<number>(reports))).toSatisfy((count: number) => count >= 1 && count <= members);
  // LMDB's own line cannot be turned off. It appears for the first attempts, and then at doubling intervals.
  expect(stderr.split('\n').length).toBeLessThanOrEqual(6 * members);
});
