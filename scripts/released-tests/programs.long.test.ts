/** The examples and the manual's programs of every release, taken from Git, compile against this checkout. */
import { globSync, readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { extract, hasCommit, type PublicNames, RELEASES, readPinned } from '@troupe/test/releases';
import { expect, it } from 'vitest';
import { compileSnippets, readSnippets, type Snippet } from '../verify/snippets.ts';

/** The compiler reports these for a generic type without its arguments, which still shows that the name is a type. */
const NEEDS_TYPE_ARGUMENTS = /^TS(2314|2707):/;

function programsOf(commit: string): Snippet[] {
  using release = extract(commit);
  const files = (pattern: string, exclude: string[] = []) =>
    globSync(pattern, { cwd: release.path, exclude }).map((path) => ({
      path: `${commit}/${path}`,
      text: readFileSync(join(release.path, path), 'utf8'),
    }));
  const examples = files('examples/**/*.ts', ['**/*.test.ts']);
  const pages = files('{README.md,docs/**/*.md,packages/*/README.md,packages/*/*/README.md}').flatMap(readSnippets);
  expect([examples.length, pages.length]).not.toContain(0);
  return [...pages, ...examples.map(({ path, text }) => ({ document: dirname(path), name: basename(path), text }))];
}

/** A module that uses each pinned type as a type. */
function typesOf(commit: string): Snippet {
  const uses = Object.entries(readPinned<PublicNames>(commit, 'public-names.json')).flatMap(([entry, { types }]) =>
    types.map((name) => `import('${entry}').${name}`),
  );
  return { document: 'types', name: `${commit}.ts`, text: `export type Pinned = [\n${uses.join(',\n')}];\n` };
}

it.skipIf(!RELEASES.every(hasCommit))('compiles the programs of every release (needs the Git history)', async () => {
  const removed = { document: 'control', name: 'removed.ts', text: "export type { Removed } from 'troupe';" };
  const modules = [...RELEASES.flatMap(programsOf), ...RELEASES.map(typesOf), removed];
  const findings = await compileSnippets(modules, 'dist/released-programs');
  expect(findings.filter(({ path, problem }) => path !== 'types' || !NEEDS_TYPE_ARGUMENTS.test(problem))).toEqual([
    { path: 'control', line: 1, problem: expect.stringContaining('Removed') },
  ]);
});
