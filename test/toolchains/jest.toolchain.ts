/** Jest and TypeScript 5, with the settings that the manual gives. */
import { join } from 'node:path';
import { beforeAll, expect, inject, test } from 'vitest';
import { type Files, NPM_INSTALL, OUTPUT, Project, program } from './project.fixture.ts';

const tools = new Project(join(inject('installed'), 'jest'), {});
beforeAll(async () => {
  await tools.run(...NPM_INSTALL, '--ignore-scripts', 'jest@30.5.2', 'ts-jest@29.4.16', 'typescript@5.9.3');
}, 600_000);

const META = "const meta = { url: require('node:url').pathToFileURL(__filename).href, dirname: __dirname };";
const COMMONJS: Files = Object.fromEntries(
  Object.entries(program('')).map(([name, text]) => [name, META + text.replace('import.meta', 'meta')]),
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

const JEST = ['--experimental-vm-modules', '../node_modules/jest/bin/jest.js', '--json'];
const PASSED = { numPassedTests: 2, numFailedTests: 0 };

test('Jest runs the test kit and threads with ts-jest', async () => {
  const project = new Project(join(tools.folder, 'module'), {
    ...program(''),
    'a.test.ts': TESTS,
    'package.json': JSON.stringify({ type: 'module', jest: { preset: 'ts-jest/presets/default-esm' } }),
    'tsconfig.json': tsconfig('esnext'),
  });
  expect(JSON.parse(await project.run('node', '--import', 'tsx', ...JEST))).toMatchObject(PASSED);
});

test('TypeScript 5 compiles with module: commonjs, and its output runs in Node.js and Jest', async () => {
  const project = new Project(join(tools.folder, 'commonjs'), {
    ...COMMONJS,
    'a.test.ts': TESTS,
    'src/subpath.ts': "export { defineEntity } from 'troupe/entity';",
    'package.json': JSON.stringify({ jest: { roots: ['dist'] } }),
    'tsconfig.json': tsconfig('commonjs'),
  });
  await project.run('node', '../node_modules/typescript/bin/tsc');
  expect(await project.run('node', 'dist/src/main.js')).toBe(OUTPUT);
  expect(JSON.parse(await project.run('node', ...JEST))).toMatchObject(PASSED);
});
