/** The manual's programs and the examples of the previous release, taken from Git, work with this checkout. */
import { spawnSync } from 'node:child_process';
import { cpSync, globSync, mkdirSync, mkdtempDisposableSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { hasNatsServer } from '@troupe/nats/testing';
import { extract, hasCommit, PREVIOUS_RELEASE } from '@troupe/test/releases';
import { afterAll, describe, expect, it } from 'vitest';
import { EXAMPLE_OPTIONS } from '../ci/steps.ts';
import { compileSnippets, readSnippets } from '../verify/snippets.ts';
import { ROOT } from '../workspace.ts';

const release = hasCommit(PREVIOUS_RELEASE) ? extract(PREVIOUS_RELEASE) : undefined;
afterAll(() => release?.[Symbol.dispose]());

const pathsOf = (pattern: string, exclude: string[] = []): string[] =>
  release === undefined ? [] : globSync(pattern, { cwd: release.path, exclude }).sort();

/** The upgrade steps that the manual and the examples need, as a file, a text in it, and its replacement. */
const UPGRADE_STEPS: readonly (readonly [path: string, before: string, after: string])[] = [];

/** Reads a file of the release, and takes its upgrade steps. */
function read(path: string) {
  let text = readFileSync(join(release?.path ?? '', path), 'utf8');
  for (const [, before, after] of UPGRADE_STEPS.filter(([each]) => join(each) === join(path))) {
    expect(text).toContain(before);
    text = text.replace(before, after);
  }
  return { path, text };
}

/** Runs an example in a folder inside the workspace, where it imports the packages of this checkout. */
function expectToPass(main: string): void {
  mkdirSync(join(ROOT, 'dist'), { recursive: true });
  using folder = mkdtempDisposableSync(join(ROOT, 'dist', 'previous-'));
  cpSync(join(release?.path ?? '', 'examples'), join(folder.path, 'examples'), { recursive: true });
  for (const [path] of UPGRADE_STEPS.filter(([each]) => each.startsWith('examples/')))
    writeFileSync(join(folder.path, path), read(path).text);
  // Some examples read these.
  cpSync(join(ROOT, 'docs'), join(folder.path, 'docs'), { recursive: true });
  for (const name of ['packages', 'scripts']) symlinkSync(join(ROOT, name), join(folder.path, name), 'junction');
  const args = [main, ...(EXAMPLE_OPTIONS[basename(dirname(main))] ?? [])];
  const options = { cwd: folder.path, encoding: 'utf8', timeout: 280_000 } as const;
  const { status, stdout, stderr } = spawnSync(process.execPath, args, options);
  expect(status, stdout + stderr).toBe(0);
}

describe.skipIf(release === undefined)('the previous release (needs the Git history)', () => {
  it('has a manual and examples that compile', async () => {
    const pages = pathsOf('{README.md,docs/**/*.md,packages/*/README.md,packages/*/*/README.md}').map(read);
    const examples = pathsOf('examples/**/*.ts', ['**/*.test.ts']).map(read);
    expect([pages.length, examples.length]).not.toContain(0);
    const modules = [
      ...pages.flatMap(readSnippets),
      ...examples.map(({ path, text }) => ({ document: dirname(path), name: basename(path), text })),
      { document: 'control', name: 'missing.ts', text: "export type { Missing } from 'troupe';" },
    ];
    expect(await compileSnippets(modules, 'dist/previous-programs')).toEqual([
      { path: 'control', line: 1, problem: expect.stringContaining('Missing') },
    ]);
  });

  it.skipIf(!hasNatsServer()).each(pathsOf('examples/*/main.{ts,js}'))(
    'runs %s (needs nats-server)',
    { tags: 'full' },
    expectToPass,
  );
});
