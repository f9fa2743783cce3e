import { expect, it } from 'vitest';
import { listTests } from '../test/tiers.ts';
import { checkShares, chooseShare, divide, SHARES } from './shares.ts';

const shares = Array.from({ length: SHARES }, (_, index) => index + 1);

it.each(['integration', 'long', 'toolchains'] as const)('runs each %s file whole in exactly one share', (tier) => {
  const files = listTests(tier);
  expect(files).not.toEqual([]);
  expect(shares.flatMap((share) => divide(files, share).whole).sort()).toEqual(files);
});

it('runs a listed file only in its share, and any other file once in every run', () => {
  const files = ['examples/a/main.long.test.ts', 'test/a/a.long.test.ts'];
  const runs = shares.flatMap((share) => Object.values(divide(files, share)).flat());
  expect(files.map((file) => runs.filter((path) => path === file).length)).toEqual([1, SHARES]);
});

it('runs every integration file in every run', () => {
  const files = listTests('integration');
  for (const share of shares) expect(Object.values(divide(files, share)).flat().sort()).toEqual(files);
});

it('takes the share from the commit or from its number', () => {
  expect(shares).toContain(chooseShare(undefined));
  expect(shares.map((share) => chooseShare(`${share}`))).toEqual(shares);
  for (const wrong of ['0', '', '1.5', 'all', `${SHARES + 1}`]) expect(() => chooseShare(wrong)).toThrow('--share');
});

it('reports an entry whose file is gone', () => {
  const problems = checkShares(['test/toolchains/runtimes.toolchain.ts']).map(({ problem }) => problem);
  expect(problems.filter((problem) => problem.includes('toolchain'))).toEqual([expect.stringContaining('/jest.')]);
});
