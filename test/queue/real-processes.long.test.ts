/** Jobs under real signals and the real watchdog. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createSystem } from 'troupe';
import * as queue from 'troupe/queue';
import { expect, it, onTestFinished } from 'vitest';
import { suiteDirectory } from '../directories.ts';
import { Jobs } from './fixtures/definitions.ts';
import { Renderer, Renders } from './fixtures/renderer.ts';

const root = suiteDirectory();
const LIMIT = { timeout: 120_000 };

it.skipIf(process.platform === 'win32').each([
  ['no listener', [null, 'SIGINT'], 1],
  ['a polling loop', [null, 'SIGINT'], 1],
  ['own listener', [0, null], 2],
])('returns the running job at Ctrl+C, in a program with %s', LIMIT, async (mode, exit, ready) => {
  const directory = join(root, mode);
  const child = spawn(process.execPath, [join(import.meta.dirname, 'fixtures/worker-process.ts'), directory, mode]);
  onTestFinished(() => void child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  child.kill('SIGINT');
  expect(await once(child, 'exit')).toEqual(exit);
  await using system = await createSystem();
  const queues = await queue.start(system, { queues: [Jobs], storage: { directory } });
  expect(await queues.stats(Jobs)).toMatchObject({ ready, active: 0, retried: 0 });
});

it('lets a job block its thread beyond the hangTimeout', { ...LIMIT, tags: 'full' }, async () => {
  await using system = await createSystem({ nodes: 1, logLevel: 'fatal' });
  const queues = await queue.start(system, { queues: [Renders], storage: 'memory' });
  await queues.enqueue(Renders, 14_000, { delay: 2_000 });
  await system.spawn(Renderer, undefined, { node: 'n1' });
  await expect.poll(() => queues.stats(Renders), { timeout: 60_000 }).toMatchObject({ completed: 1, retried: 0 });
});
