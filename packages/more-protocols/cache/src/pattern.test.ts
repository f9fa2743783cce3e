import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { matcherOf } from './pattern.ts';

const text = (...characters: string[]) => fc.string({ unit: fc.constantFrom(...characters), maxLength: 5 });

it('matches as the equivalent regular expression does', async () => {
  const property = fc.property(text('a', '.', '*'), text('a', '.', '\n'), (pattern, key) => {
    const expected = new RegExp(`^${pattern.replaceAll('.', '\\.').replaceAll('*', '[^]*')}$`).test(key);
    expect(matcherOf(pattern)(key)).toBe(expected);
  });
  await fc.assert(property, { numRuns: 1_000 });
});
