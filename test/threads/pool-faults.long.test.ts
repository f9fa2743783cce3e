/** Compares a pool whose threads fail in each phase with plain calls of the tasks' functions. */
import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { it } from 'vitest';
import { FAULTS, PHASES } from './fixtures/pool-fault.ts';

const PROGRAM = join(import.meta.dirname, 'programs/pool-fault.ts');
const PRELOAD = new URL('./fixtures/pool-fault.ts', import.meta.url).href;

/** The outcome of the oldest task. It fails only if its own code has, or if it has waited out a time limit. */
function victimOf(fault: string, phase: string): unknown {
  if (fault === 'throw' && phase === 'run') return 'PLANTED';
  if (fault === 'throw' && phase === 'import') return 'TROUPE_MODULE_LOAD';
  return phase === 'run' || (fault === 'hang' && phase !== 'idle') ? 'TROUPE_COMPUTE_LOST' : 0;
}

it.concurrent.for(FAULTS.flatMap((fault) => PHASES.map((phase) => [fault, phase] as const)))(
  'recovers from the fault "%s" in the phase "%s"',
  { timeout: 300_000 },
  async ([fault, phase], { expect, onTestFinished }) => {
    const folder = mkdtempSync(join(tmpdir(), 'troupe-pool-'));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    // Both of the first threads fail to start, so that the tasks depend on the recovery.
    for (const count of phase === 'start' ? [1, 2] : [1]) writeFileSync(join(folder, `${phase}.${fault}.${count}`), '');
    const options = { env: { ...process.env, POOL_FAULTS: folder }, timeout: 280_000, killSignal: 'SIGKILL' } as const;
    const { stdout } = await promisify(execFile)(process.execPath, ['--import', PRELOAD, PROGRAM, phase], options);
    expect(readdirSync(folder), 'faults that did not happen').toEqual([]);
    expect(JSON.parse(stdout)).toEqual({
      victim: victimOf(fault, phase),
      others: Array.from({ length: 50 }, (_, n) => 2 * n),
      keepsMinimum: true,
      runsVictimAgain: true,
      usesBothThreads: true,
      threadsLeft: 0,
    });
  },
);
