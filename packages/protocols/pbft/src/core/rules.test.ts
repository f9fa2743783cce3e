import { afterEach, expect, it, vi } from 'vitest';
import { Cluster } from './cluster.fixture.ts';
import { RULES } from './rules.ts';

afterEach(() => void vi.restoreAllMocks());

it('a commit with too few votes trips an assertion', () => {
  vi.spyOn(RULES, 'quorum').mockReturnValue(2);
  expect(() => new Cluster().client().write(1)).toThrow('a quorum of matching commits');
});

it('leaves a quorum that a user has replaced to the checkers', () => {
  expect(new Cluster({ rules: { quorum: () => 2 } }).client().write(1)).toEqual([1]);
});
