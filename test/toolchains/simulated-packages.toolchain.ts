/** These packages are too large for the workspace to install. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, inject, test } from 'vitest';
import { NPM_INSTALL, Project, tool } from './project.fixture.ts';
import { MAIN, PACKAGES, SERVICES } from './simulated-packages.fixture.ts';

const FLAGS = [
  '--experimental-vm-modules',
  '--experimental-import-meta-resolve',
  `--import=${pathToFileURL(tool('tsx/dist/loader.mjs'))}`,
];

test('popular packages run unchanged in the simulator, with the same digests in two processes', {
  tags: 'full',
}, async () => {
  const tsconfig = '{ "compilerOptions": { "experimentalDecorators": true } }';
  const project = new Project(join(inject('installed'), 'simulated'), {
    ...SERVICES,
    'main.js': MAIN,
    'tsconfig.json': tsconfig,
  });
  await project.run(...NPM_INSTALL, '--ignore-scripts', inject('tarball'), ...PACKAGES);
  const names = Object.keys(SERVICES);
  const simulate = async (...args: string[]) =>
    (await project.run('node', ...FLAGS, 'main.js', ...args)).trim().split('\n');
  // In another order, any state that a run leaves behind changes a digest.
  const [runs, reversed] = await Promise.all([simulate('1,2', ...names), simulate('2,1', ...names.toReversed())]);
  expect(runs.filter((run) => run.includes('"violation"'))).toEqual([]);
  expect([runs.length, reversed.toReversed()]).toEqual([2 * names.length, runs]);
  expect(runs.join('\n')).toMatch(/nest.*"hooks":[1-9].*api stopped/);
  expect(readdirSync(project.folder).filter((name) => name.startsWith('written'))).toEqual([]);
});
