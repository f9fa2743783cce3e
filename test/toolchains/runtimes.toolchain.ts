/** Bun and the oldest supported Node.js come from their npm packages. The test of Deno is skipped unless it is on the PATH. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, inject, test } from 'vitest';
import { NPM_INSTALL, OUTPUT, Project, program, ROOT, tool, WITH_RAFT } from './project.fixture.ts';

const OLDEST_NODE = '26.0.0';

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

test.each([
  { name: 'bun', version: '1.5.0', files: program('.ts') },
  { name: 'node', version: OLDEST_NODE, files: WITH_RAFT },
])('$name $version runs actors and tasks, and terminates a hung node', async ({ name, version, files }) => {
  const manifest = JSON.stringify({ type: 'module', allowScripts: { [name]: true } });
  const project = new Project(join(inject('installed'), name), { ...files, 'hang.ts': HANG, 'package.json': manifest });
  await project.run(...NPM_INSTALL, `${name}@${version}`);
  const runtime = join(project.folder, 'node_modules/.bin', name);
  expect(await project.run(runtime, '--version')).toContain(version);
  expect(await project.run(runtime, 'src/main.ts', '--no-url')).toBe(OUTPUT);
  expect(await project.run(runtime, 'hang.ts')).toBe('TROUPE_NODE_DOWN\n');
});

// The simulator replaces parts of Node.js, and uses private fields that any release of Node.js may change.
test('the simulated Node.js passes its tests on the oldest supported Node.js', { tags: 'full' }, async () => {
  const manifest = JSON.stringify({ type: 'module', allowScripts: { node: true } });
  const project = new Project(join(inject('outside'), 'oldest-node'), { 'package.json': manifest });
  await project.run(...NPM_INSTALL, `node@${OLDEST_NODE}`);
  const node = join(project.folder, 'node_modules/.bin/node');
  const output = await project.run(node, tool('vitest/vitest.mjs'), 'run', '--root', ROOT, 'test/sim/node/');
  expect(output).toMatch(/Tests +\d+ passed/);
});

test.runIf(has('deno'))('Deno gets a clear message', async () => {
  const project = new Project(join(inject('installed'), 'deno'), program('.ts'));
  await expect(project.run('deno', 'run', '--allow-all', 'src/main.ts')).rejects.toThrow('Troupe does not run on Deno');
});
