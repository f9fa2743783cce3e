import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';

const PROGRAM = fileURLToPath(new URL('./progress-probe.fixture.ts', import.meta.url));

it('lets the process exit during a probe of a thread that loops', () => {
  const options = { timeout: 60_000, killSignal: 'SIGKILL', encoding: 'utf8' } as const;
  expect(spawnSync(process.execPath, [PROGRAM], options)).toMatchObject({ status: 7, stderr: '' });
});
