import { expect, it } from 'vitest';
import { ARBITER, isQuorum, meetsEveryQuorum, minorityOf } from './quorum.ts';

it.each([1, 2, 3, 4, 5, 6])('any two quorums of %i voters share a member', (size) => {
  const voters = [...'abcdef'].slice(0, size).map((id) => ({ id }));
  const ids = [...voters.map(({ id }) => id), ARBITER];
  const subsets = Array.from({ length: 2 ** ids.length }, (_, bits) => ids.filter((_, at) => bits & (1 << at)));
  for (const requested of [undefined, 1, 2, 3]) {
    const settings = { voters, minority: minorityOf(size, 3, requested) };
    const quorums = subsets.filter((subset) => isQuorum(settings, subset));
    const meetsAll = (subset: string[]) => quorums.every((quorum) => quorum.some((id) => subset.includes(id)));
    expect(quorums.length > 0 && quorums.every(meetsAll)).toBe(true);
    expect(subsets.filter((subset) => meetsEveryQuorum(settings, subset))).toEqual(subsets.filter(meetsAll));
  }
});
