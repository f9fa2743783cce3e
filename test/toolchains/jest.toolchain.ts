/** Jest and TypeScript 5, with the settings that the manual gives. */
import { join } from 'node:path';
import { beforeAll, expect, inject, test } from 'vitest';
import { type Files, NPM_INSTALL, OUTPUT, Project, program } from './project.fixture.ts';

const tools = new Project(join(inject('installed'), 'jest'), {});
beforeAll(async () => {
  await tools.run(...NPM_INSTALL, '--ignore-scripts', 'jest@30.5.2', 'ts-jest@29.4.15', 'typescript@5.9.3');
}, 600_000);

const META = "{ url: require('node:url').pathToFileURL(__filename).href, dirname: __dirname }";
const COMMONJS: Files = Object.fromEntries(
  Object.entries(program('')).map(([name, text]) => [name, text.replace('import.meta', META)]),
);

const TESTS = `
  import { expect, test } from '@jest/globals';
  import { testSystem } from 'troupe/testkit';
  import { Counter } from './src/actors';
  import { run } from './src/run';
  test('test kit', async () => {
    await using system = await testSystem();
    const counter = await system.spawn(Counter, 1);
    expect(await counter.ask.add(2)).toStrictEqual({ total: 5, isMainThread: true });
  });
  test('threads', async () => expect(await run()).toBe(${JSON.stringify(OUTPUT)}), 120_000);`;

function tsconfig(module: string): string {
  const common = { strict: true, target: 'es2022', lib: ['esnext'], isolatedModules: true, esModuleInterop: true };
  return JSON.stringify({
    compilerOptions: { ...common, module, types: ['node'], skipLibCheck: true, outDir: 'dist' },
  });
}

test.each([
  { type: 'module', module: 'esnext', preset: 'ts-jest/presets/default-esm', files: program('') },
  { type: 'commonjs', module: 'commonjs', preset: 'ts-jest', files: COMMONJS },
])('Jest runs the test kit and threads in a project of type $type', async ({ type, module, preset, files }) => {
  const project = new Project(join(tools.folder, type), {
    ...files,
    'a.test.ts': TESTS,
    'package.json': JSON.stringify({ type, jest: { preset } }),
    'tsconfig.json': tsconfig(module),
  });
  const flags = ['--experimental-vm-modules', '--import', 'tsx'];
  const report = await project.run('node', ...flags, '../node_modules/jest/bin/jest.js', '--json');
  expect(JSON.parse(report)).toMatchObject({ numPassedTests: 2, numFailedTests: 0 });
});

test('TypeScript 5 finds the types with module: commonjs, and its output runs', async () => {
  const project = new Project(join(tools.folder, 'tsc'), {
    ...COMMONJS,
    'src/subpath.ts': "export { defineEntity } from 'troupe/entity';",
    'package.json': '{}',
    'tsconfig.json': tsconfig('commonjs'),
  });
  await project.run('node', '../node_modules/typescript/bin/tsc');
  expect(await project.run('node', 'dist/main.js')).toBe(OUTPUT);
});
