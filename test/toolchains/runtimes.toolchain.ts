/** These tests are skipped unless `bun` or `deno` is on the PATH. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, inject, test } from 'vitest';
import { OUTPUT, Project, program } from './project.fixture.ts';

const has = (runtime: string): boolean => spawnSync(runtime, ['--version']).status === 0;

const HANG = `
  import { isMainThread } from 'node:worker_threads';
  import { createSystem, defineActor } from 'troupe';
  const Spinner = defineActor(import.meta, 'Spinner', { init: () => ({}), on: { spin() { for (;;); } } });
  if (isMainThread) {
    await using system = await createSystem({ nodes: [{ name: 'n1', hangTimeout: 2_000 }], logLevel: 'fatal' });
    const spinner = await system.spawn(Spinner, undefined, { node: 'n1' });
    console.log(await spinner.ask.spin(undefined, { timeout: 30_000 }).catch((error) => error.code));
  }`;

test.runIf(has('bun'))('Bun runs actors and tasks, and terminates a hung node', async () => {
  const project = new Project(join(inject('installed'), 'bun'), { ...program('.ts'), 'hang.ts': HANG });
  expect(await project.run('bun', 'src/main.ts')).toBe(OUTPUT);
  expect(await project.run('bun', 'hang.ts')).toBe('TROUPE_NODE_DOWN\n');
});

test.runIf(has('deno'))('Deno gets a clear message', async () => {
  const project = new Project(join(inject('installed'), 'deno'), program('.ts'));
  await expect(project.run('deno', 'run', '--allow-all', 'src/main.ts')).rejects.toThrow('Troupe does not run on Deno');
});
