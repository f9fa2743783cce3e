import { describe, expect, it } from 'vitest';
import { checkDocstrings } from './docstrings.ts';
import type { Package } from './workspace.ts';

function packageOf(id: string, files: Record<string, string>): Package {
  const manifest = { name: `@troupe/${id}`, version: '0.1.0', exports: { '.': './src/index.ts' } };
  const sources = Object.entries(files).map(([name, text]) => ({ path: `packages/${id}/src/${name}.ts`, text }));
  return { id, manifest, references: [], sources };
}

describe('checkDocstrings', () => {
  it('follows re-exports across packages, and ignores private exports', () => {
    const inner = packageOf('inner', {
      index: "import { b } from './parts.ts';\nexport { a, type C as D } from './parts.ts';\nexport { b };",
      parts: '/** A. */\nexport const a = 1;\nexport const b = 2;\n// C.\nexport type C = 3;\nexport const hidden = 4;',
    });
    const facade = packageOf('facade', { index: "export * from '@troupe/inner';" });
    expect(checkDocstrings([inner, facade], [facade])).toEqual([
      { path: 'packages/inner/src/parts.ts', line: 3, problem: 'b is public and has no docstring' },
      { path: 'packages/inner/src/parts.ts', line: 5, problem: 'C is public and has no docstring' },
    ]);
  });

  it('accepts one docstring for all overloads, but not a module header', () => {
    const index = '/** Header. */\n\nexport class A {}\n/** F. */\nexport function f(): void;\nexport function f() {}';
    const only = packageOf('only', { index });
    expect(checkDocstrings([only], [only]).map(({ line }) => line)).toEqual([3]);
  });
});
