import { expect, it } from 'vitest';
import { ExportReader } from './export-reader.ts';
import { checkPublicApi } from './public-api.ts';

const PARTS = 'export const old = 1; export function fresh() {} export class Handle {} export interface Options {}';

function problems(index: string, files: Record<string, string> = {}) {
  const exports = { '.': './src/index.ts', './internal': './src/internal.ts' };
  const modules = { index, parts: PARTS, internal: "export { fresh } from './parts.ts';" };
  const sources = Object.entries(modules).map(([name, text]) => ({ path: `packages/a/src/${name}.ts`, text }));
  const packages = [
    {
      id: 'a',
      folder: 'packages/a',
      manifest: { name: '@troupe/a', version: '1.0.0', exports },
      references: [],
      sources,
    },
  ];
  const pinned = JSON.stringify({ '@troupe/a': { values: ['old'], types: ['Handle'] } });
  const all = Object.entries({ 'test/compatibility/abc/public-names.json': pinned, ...files });
  const committed = all.map(([path, text]) => ({ path, text }));
  return checkPublicApi(new ExportReader(packages), packages, committed).map(({ problem }) => problem);
}

it('accepts released values, new types and internal names', () => {
  expect(problems("export { old, type Options, type Handle } from './parts.ts';")).toEqual([]);
  expect(problems("export type { Handle } from './parts.ts';")).toEqual([]);
});

it('reports new values, including a class that was released as a type', () => {
  expect(problems("export * from './parts.ts';").map((text) => text.split(' ')[0])).toEqual(['fresh', 'Handle']);
});

it.each([
  ['docs/guides/a.md', 'Call `fresh()`.', 0],
  ['packages/a/README.md', '```ts\nfresh();\n```', 0],
  ['examples/a/main.ts', 'fresh();', 0],
  ['docs/guides/a.md', 'A fresh `start`, or `refresh()`.', 1],
  ['examples/a/main.ts', '// fresh\n/** fresh */', 1],
  ['examples/a/main.test.ts', 'fresh();', 1],
  ['CHANGELOG.md', '`fresh`', 1],
])('with %s containing %j, has %i findings', (path, text, count) => {
  expect(problems("export { fresh } from './parts.ts';", { [path]: text })).toHaveLength(count);
});

it('reports a public entry point that exposes an internal one', () => {
  expect(problems("export * from '@troupe/a/internal';", { 'README.md': '`fresh`' })).toEqual([
    expect.stringContaining('re-exports a whole /internal entry point'),
  ]);
});
