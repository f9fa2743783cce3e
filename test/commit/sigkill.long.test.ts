/** Kills a process with SIGKILL at random moments: while it starts, recovers and commits. Set `TROUPE_KILLS` for more kills. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { until } from '../until.ts';
import { hooksIn } from './fixtures/participants.ts';

const KILLS = Number(process.env['TROUPE_KILLS'] ?? (process.env['TROUPE_LONG'] === 'short' ? 3 : 24));
const CHILD = fileURLToPath(new URL('./fixtures/crash-child.ts', import.meta.url));

it(`a process killed ${KILLS} times resolves every transaction atomically`, {
  timeout: (KILLS + 4) * 60_000,
}, async () => {
  const folder = testDirectory();
  const outcomes = () => readFile(join(folder, 'outcomes'), 'utf8').catch(() => '');
  for (let run = 0; run < KILLS; run++) {
    const before = (await outcomes()).length;
    const child = spawn(process.execPath, [CHILD, folder, 'work'], { stdio: ['ignore', 'pipe', 'inherit'] });
    const closed = once(child, 'close');
    const killWithin = (milliseconds: number) => setTimeout(() => child.kill('SIGKILL'), Math.random() * milliseconds);
    if (run % 3 === 0) killWithin(2_000);
    else {
      await Promise.race([once(child.stdout, 'data'), closed]);
      // Wait for progress of both kinds, because a busy machine could otherwise kill every run before its first commit.
      const hasWorked = (added: string): boolean =>
        added.split('count').length > 4 && added.split('commit').length > 10;
      await until(async () => child.exitCode !== null || hasWorked((await outcomes()).slice(before)));
      killWithin(200);
    }
    expect(await closed, `run ${run}`).toEqual([null, 'SIGKILL']);
  }
  const { stdout } = await promisify(execFile)(process.execPath, [CHILD, folder, 'audit']);

  const hooks = hooksIn(join(folder, 'hooks'));
  const committed = new Set<string>();
  for (const [id, byName] of Object.entries(hooks)) {
    const calls = Object.values(byName);
    if (calls.join().includes('commit')) committed.add(id);
    if (committed.has(id))
      expect(calls, `transaction ${id}`).toEqual(Array(3).fill(expect.stringMatching(/^prepare( commit)+$/)));
    else for (const own of calls) expect(own, `transaction ${id}`).toMatch(/^(prepare|abort)?( ?abort)+$/);
  }
  const counters = JSON.parse(stdout) as [shared: number, ...own: number[]][];
  for (const [, ...own] of counters) expect(new Set(own).size, `the counters ${own}`).toBe(1);
  expect(counters[0]?.[0]).toBe(counters.reduce((sum, [, count = 0]) => sum + count, 0));
  for (const line of (await outcomes()).split('\n').slice(0, -1)) {
    const [kind, id = '', count] = line.split(' ');
    if (kind === 'count') expect(counters[Number(id)]?.[1], line).toBeGreaterThanOrEqual(Number(count));
    else expect(committed.has(id), line).toBe(kind === 'commit');
  }
  const repeated = Object.values(hooks).filter((byName) => /(commit|abort) \1/.test(Object.values(byName).join()));
  console.log(
    `${Object.keys(hooks).length} transactions with hooks, ${repeated.length} with a repeated hook, ${counters[0]?.[0]} in the store`,
  );
});
