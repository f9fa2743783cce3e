import { expect, it } from 'vitest';
import { escapeName } from './subjects.ts';

it('escapes distinct names to distinct subject tokens, even if case is ignored (cluster-11)', () => {
  const parts = ['', 'a', 'A', '.', '_', '2e', '_2e', '*', '>', ' ', '/', 'é', '😀'];
  const names = new Set(parts.flatMap((a) => parts.flatMap((b) => parts.map((c) => a + b + c))));
  const tokens = [...names].map(escapeName);
  expect(tokens.filter((token) => !/^[a-z0-9_-]*$/.test(token))).toEqual([]);
  expect(new Set(tokens).size).toBe(names.size);
});
