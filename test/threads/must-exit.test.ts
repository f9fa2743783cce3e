import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';

const PROGRAM = fileURLToPath(new URL('./programs/must-exit.ts', import.meta.url));

function run(scenario: string): Promise<{ exit: unknown; stdout: string; stderr: string }> {
  return new Promise((resolve) => {
    const child = execFile(
      process.execPath,
      [PROGRAM, scenario],
      { timeout: 25_000, killSignal: 'SIGKILL' },
      (_, stdout, stderr) => resolve({ exit: child.signalCode ?? child.exitCode, stdout, stderr }),
    );
  });
}

describe.concurrent('a process', { timeout: 30_000 }, () => {
  it('with an open server fails when its system exceeds the restart limit', async () => {
    const { exit, stderr } = await run('serving');
    expect(exit).toBe(1);
    expect(stderr).toContain('TROUPE_SYSTEM_FAILED');
    expect(stderr).toContain('bad request');
  });

  it('that disposes its failed system and returns exits with 1', async () => {
    expect((await run('disposing')).exit).toBe(1);
  });

  it('that reads whenEnded decides for itself', async () => {
    expect(await run('watching')).toMatchObject({ exit: 0, stdout: 'saved\nerror\n' });
  });

  // Both lose a tell, but a blocked main thread cannot set the exit code.
  it.skipIf(process.platform === 'win32').each([
    ['busy', 1],
    ['blocked', 'SIGTERM'],
  ])('that is %s saves and exits on SIGTERM', async (scenario, exit) => {
    expect(await run(scenario)).toMatchObject({ exit, stdout: 'saved\n' });
  });
});
