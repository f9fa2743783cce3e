import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { effectsIn, keysOf } from './fixtures/recorded.ts';

const KILLS = Number(process.env['TROUPE_KILLS'] ?? (process.env['TROUPE_LONG'] === 'short' ? 2 : 20));
const VICTIM = join(import.meta.dirname, 'fixtures/victim.ts');

/** Returns the ids that the process acknowledged. An early kill may interrupt its startup or its recovery. */
async function runAndKill(args: readonly string[], isEarly: boolean): Promise<string[]> {
  const child = spawn(process.execPath, [VICTIM, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
  const closed = once(child, 'close');
  let output = '';
  child.stdout.on('data', (chunk) => (output += chunk));
  if (!isEarly) await Promise.race([once(child.stdout, 'data'), closed]);
  await sleep(Math.random() * (isEarly ? 1_000 : 300));
  child.kill('SIGKILL');
  expect(await closed).toEqual([null, 'SIGKILL']);
  return output.split('\n').slice(0, -1);
}

it.each(['local', 'replicated'])(
  'resumes every saga in a %s log after SIGKILL at random moments',
  { timeout: 60_000 + 20_000 * KILLS },
  async (log) => {
    const directory = testDirectory();
    const acknowledged: string[] = [];
    for (let kill = 0; kill < KILLS; kill++)
      acknowledged.push(...(await runAndKill([directory, log, `run${kill}`], kill % 4 === 2)));
    const { stdout } = await promisify(execFile)(process.execPath, [VICTIM, directory, log, 'finish'], {
      maxBuffer: 2 ** 28,
    });
    const outcomes = JSON.parse(stdout) as { id: string; status: string; isDeclined: boolean }[];

    const ids = new Set(outcomes.map(({ id }) => id));
    expect(acknowledged.length).toBeGreaterThanOrEqual(KILLS / 2);
    expect(acknowledged.filter((id) => !ids.has(id))).toEqual([]);
    expect(outcomes.filter(({ status, isDeclined }) => status !== (isDeclined ? 'compensated' : 'completed'))).toEqual(
      [],
    );

    const completed = outcomes.filter(({ isDeclined }) => !isDeclined).map(({ id }) => id);
    expect(effectsIn(join(directory, 'calls'))).toEqual(keysOf(completed));
  },
);
