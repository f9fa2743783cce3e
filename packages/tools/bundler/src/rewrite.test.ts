import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { suiteDirectory } from '@troupe/test/directories';
import { expect, test } from 'vitest';
import { rewrite } from './rewrite.ts';
import { outputPath, ThreadModules } from './thread-modules.ts';

const root = suiteDirectory();

const peerDependencies = { installed: '*', missing: '*' };
for (const [path, text] of Object.entries({
  'package.json': '{}',
  'actors.ts': '',
  'node_modules/installed/package.json': '{}',
  'node_modules/@troupe/a/package.json': JSON.stringify({ name: '@troupe/a', peerDependencies }),
})) {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text);
}

function rewritten(code: string, file = 'main.ts') {
  const modules = new ThreadModules(root);
  const result = rewrite(code, join(root, file), {
    chunkUrl: 'url',
    usesStubs: true,
    add: (path) => modules.add(path),
  });
  return { code: result?.slice(0, code.length), modules: [...modules.sources.keys()] };
}

test('replaces the import.meta of a definition without moving other code', () => {
  expect(rewritten("defineActor<A>(\n  import.meta,\n  'A', { path: import.meta.dirname });")).toEqual({
    code: "defineActor<A>(\n  $troupeId(),\n  'A', { path: import.meta.dirname });",
    modules: ['troupe-modules/main.ts.mjs'],
  });
});

test.each([
  '// defineActor(import.meta, 1)',
  '"defineActor(import.meta, 1)"',
  '`defineActor(import.meta, 1)`',
  '/defineActor(import.meta, 1)/',
  'parseArguments(import.meta, options)',
  "defineRoutes(new URL('./actors.ts', import.meta.url))",
  "({ definitions: new URL('./schema.json', import.meta.url) })",
])('leaves %s unchanged', (code) => {
  expect(rewritten(code)).toEqual({ code: undefined, modules: [] });
});

test.each(['({ definitions: ', '({ tracing: ', 'const definitions: URL = '])('finds the module after %s', (before) => {
  expect(rewritten(`${before}new URL(\n"./actors.js", import.meta.url) })`)).toMatchObject({
    code: expect.stringContaining('$troupeUrl0()\n'),
    modules: ['troupe-modules/actors.ts.mjs'],
  });
});

test('rejects the URL of a module that does not exist', () => {
  expect(() => rewritten("({ definitions: new URL('./none.ts', import.meta.url) })")).toThrow(
    expect.objectContaining({ code: 'TROUPE_BUNDLE', message: expect.stringContaining('none.ts') }),
  );
});

test("hides Troupe's computed, native and missing optional imports from the bundler", () => {
  const code = "import(url); import('lmdb'); import('missing'); import('installed');";
  expect(rewritten(code, 'node_modules/@troupe/a/index.js').code).toBe(
    "$tload(url); $tload('lmdb'); $tload('missing'); import('installed');",
  );
});

test.each([
  ['node_modules/.pnpm/a@1.0.0/node_modules/a/index.js', 'troupe-modules/a/index.js.mjs'],
  ['../shared/my actors#1.ts', 'troupe-modules/__/shared/my_20actors_231.ts.mjs'],
])('the output path of %s is %s', (source, expected) => {
  expect(outputPath(join(root, source), root)).toBe(expected);
});

test('rejects two versions of a package of definitions', () => {
  const modules = new ThreadModules(root);
  modules.add(join(root, 'node_modules/a/index.js'));
  expect(() => modules.add(join(root, 'node_modules/b/node_modules/a/index.js'))).toThrow('only one version');
});
