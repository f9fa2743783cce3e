import { describe, expect, it } from 'vitest';
import type { Package } from '../workspace.ts';
import { checkDocstrings } from './docstrings.ts';
import { ExportReader } from './export-reader.ts';
import { checkSignatures } from './signatures.ts';

function packageOf(id: string, files: Record<string, string>): Package {
  const manifest = { name: `@troupe/${id}`, version: '0.1.0', exports: { '.': './src/index.ts' } };
  const sources = Object.entries(files).map(([name, text]) => ({ path: `packages/${id}/src/${name}.ts`, text }));
  return { id, folder: `packages/${id}`, manifest, references: [], sources };
}

describe('checkDocstrings', () => {
  it('follows re-exports across packages, and ignores private exports', () => {
    const inner = packageOf('inner', {
      index: "import { b } from './parts.ts';\nexport { a, type C as D } from './parts.ts';\nexport { b };",
      parts: '/** A. */\nexport const a = 1;\nexport const b = 2;\n// C.\nexport type C = 3;\nexport const hidden = 4;',
    });
    const facade = packageOf('facade', { index: "export * from '@troupe/inner';" });
    expect(checkDocstrings(new ExportReader([inner, facade]), [facade])).toEqual([
      { path: 'packages/inner/src/parts.ts', line: 3, problem: 'b is public and has no docstring' },
      { path: 'packages/inner/src/parts.ts', line: 5, problem: 'C is public and has no docstring' },
    ]);
  });

  it('accepts one docstring for all overloads, but not a module header', () => {
    const index = '/** Header. */\n\nexport class A {}\n/** F. */\nexport function f(): void;\nexport function f() {}';
    const only = packageOf('only', { index });
    expect(checkDocstrings(new ExportReader([only]), [only]).map(({ line }) => line)).toEqual([3]);
  });
});

describe('checkSignatures', () => {
  function missing(index: string): string[] {
    const parts = 'export type A = 1;\nexport class B { c: C }\ntype C = 3;\n/** @internal */\nexport type Opaque = 2;';
    const only = packageOf('only', { index: `import type { A, B, Opaque } from './parts.ts';\n${index}`, parts });
    return checkSignatures(new ExportReader([only]), [only]).map(({ problem }) => problem.split(' ')[0] ?? '');
  }

  it.each([
    'export function f(a: A[]): Promise<B> {}',
    'export const f = (a: A = 1): B => a;',
    'export interface I { f(): A | B }',
    'export class K { a: A = 1; constructor(b: B) {} }',
    '/** F. */\nexport function f(a: A): void;\nexport function f(b: B): void;\nexport function f() {}',
  ])('reports the types in %s', (source) => {
    expect(missing(source)).toEqual(['A', 'B']);
  });

  it('reports the types in inherited members, but not the base', () => {
    expect(missing('export class K extends B {}')).toEqual(['C']);
    expect(missing('export interface I extends B {}')).toEqual(['C']);
  });

  it.each([
    "export type T = A;\nexport type { A as Renamed } from './parts.ts';",
    "export type T = A;\nexport type {\n/** Documented here. */\nA } from './parts.ts';",
    'export function f() { const a: A = 1; }',
    'export class C { private a: A; #b: B; /** @internal */ f(a: A) {} }',
    'export type T<A> = A | Opaque | Date;',
  ])('accepts %s', (source) => {
    expect(missing(source)).toEqual([]);
  });
});
