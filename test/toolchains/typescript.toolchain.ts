import { join } from 'node:path';
import { describe, expect, inject, test } from 'vitest';
import { type Files, NEEDS_LOADER, OUTPUT, Project, program, tool, WITH_RAFT } from './project.fixture.ts';

const project = (name: string, files: Files) => new Project(join(inject('installed'), name), files);

test.each(['module', 'commonjs'])('tsx runs a project of type %s', async (type) => {
  const files = { ...NEEDS_LOADER, 'package.json': JSON.stringify({ type }) };
  expect(await project(`tsx-${type}`, files).run('node', tool('tsx/dist/cli.mjs'), 'src/main.ts')).toBe(OUTPUT);
});

test("tsx runs Troupe's own actors in a CommonJS project", { tags: 'full' }, async () => {
  const raft = project('tsx-raft', { ...WITH_RAFT, 'package.json': '{}' });
  expect(await raft.run('node', '--import', 'tsx', 'src/main.ts', '--no-url')).toBe(OUTPUT);
});

test('the output of tsc runs, and its declarations can name the types of definitions', async () => {
  const output = { rootDir: 'src', outDir: 'dist', declaration: true };
  const compilerOptions = { strict: true, module: 'nodenext', target: 'esnext', types: ['node'], ...output };
  const compiled = project('tsc', { ...program('.js'), 'tsconfig.json': JSON.stringify({ compilerOptions }) });
  await compiled.run('node', tool('typescript/bin/tsc'));
  expect(await compiled.run('node', 'dist/main.js')).toBe(OUTPUT);
});

describe('Vitest', () => {
  const TESTS = `
    import { afterEach, expect, test, vi } from 'vitest';
    const OUTPUT = ${JSON.stringify(OUTPUT)};
    const run = async () => (await import('./src/run.js')).run();
    afterEach(() => void vi.useRealTimers());
    test('plain', async () => expect(await run()).toBe(OUTPUT));
    test('after a reload', async () => {
      vi.resetModules();
      expect(await run()).toBe(OUTPUT);
    });
    test('with fake timers', async () => {
      vi.useFakeTimers();
      expect(await run()).toBe(OUTPUT);
    });`;
  const vitest = (name: string, options: object, ...args: readonly string[]) => {
    const config = JSON.stringify({ resolve: { tsconfigPaths: true }, test: { testTimeout: 120_000, ...options } });
    const files = { ...NEEDS_LOADER, 'a.test.ts': TESTS, 'vitest.config.js': `export default ${config};` };
    return project(name, files).run('node', tool('vitest/vitest.mjs'), 'run', ...args);
  };

  test.each(['forks', 'threads'])(
    'runs threads with suffixes, aliases, enums, reloads and fake timers in the %s pool',
    async (pool) => {
      expect(await vitest(`vitest-${pool}`, { pool, execArgv: ['--import', 'tsx'] })).toMatch(/Tests +3 passed/);
    },
  );

  test('names the missing loader', async () => {
    await expect(vitest('vitest-no-loader', {}, '-t', 'plain')).rejects.toThrow(/rate\.js.*test\.execArgv/);
  });
});

describe('the Node.js flag', () => {
  const run = (...args: readonly string[]) => project('flags', program('.ts')).run('node', ...args);

  test.each([
    ['--disallow-code-generation-from-strings', 'src/main.ts'],
    ['--input-type=module', '--eval', "import './src/main.ts';"],
    ['--permission', '--allow-fs-read=*', '--allow-worker', 'src/main.ts'],
  ])('%s works', async (...args) => {
    expect(await run(...args)).toBe(OUTPUT);
  });

  test('that threads need is named in the error', async () => {
    await expect(run('--permission', '--allow-fs-read=*', 'src/main.ts')).rejects.toThrow(
      /Cannot start node n1.*--allow-worker/,
    );
  });
});
