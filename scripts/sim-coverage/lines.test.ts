import { expect, it } from 'vitest';
import { linesOf } from './lines.ts';

const source = `import {
  b,
} from './b.ts';
interface A {
  a: number;
}
/** A comment. */
export function f(a: A): number {
  if (a.a > 0) {
    return b;
  }
  return 0;
}
`;
const range = (startOffset: number, endOffset: number, count: number) => ({ startOffset, endOffset, count });

it('counts only lines of code, by their innermost range', () => {
  const branch = range(source.indexOf('{\n    return b'), source.indexOf('  return 0'), 0);
  const functions = [{ functionName: '', isBlockCoverage: true, ranges: [branch, range(0, source.length, 1)] }];
  expect(linesOf(source, functions)).toEqual({ executed: [8, 9, 12], missed: [10] });
});

it('counts every line of a module that was never loaded as missed', () => {
  expect(linesOf(source, [])).toEqual({ executed: [], missed: [8, 9, 10, 12] });
});

it('counts a line that any thread has executed', () => {
  const without = (line: string) => {
    const at = source.indexOf(line);
    const ranges = [range(0, source.length, 1), range(at, at + line.length, 0)];
    return [{ functionName: '', isBlockCoverage: true, ranges }];
  };
  expect(linesOf(source, without('return b'), [], without('return 0')).missed).toEqual([]);
  expect(linesOf(source, without('return b'), without('return b')).missed).toEqual([10]);
});
