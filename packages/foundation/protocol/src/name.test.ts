import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { labelOf, type Name } from './name.ts';
import { fingerprint } from './plain-data.ts';

const { name } = fc.letrec<{ name: Name }>((tie) => ({
  name: fc.oneof(
    { maxDepth: 4 },
    fc.string({ unit: fc.constantFrom('a', '0', '/', ':', '@', '#'), maxLength: 3 }),
    fc.nat(3),
    fc.record({ scope: fc.nat(2), name: tie('name') }),
    fc.record({
      key: fc.string({ unit: fc.constantFrom('a', '0', '/', ':', '@'), maxLength: 3 }),
      generation: fc.nat(2),
      name: tie('name'),
    }),
  ),
}));

describe('labels', () => {
  it('are equal for equal names', async () => {
    await fc.assert(
      fc.property(name, (one) => {
        expect(labelOf(structuredClone(one))).toBe(labelOf(one));
      }),
    );
  });

  it('are the names themselves for strings and numbers', () => {
    expect([labelOf('election'), labelOf(7)]).toEqual(['election', 7]);
  });

  it('cannot be made from arbitrary objects', () => {
    expect(() => labelOf({ id: 1 } as unknown as Name)).toThrow(/a name that is a string or a number/);
  });

  it('differ for different wrapped names, whatever characters they contain', async () => {
    const wrapped = name.filter((one) => typeof one === 'object');
    await fc.assert(
      fc.property(wrapped, wrapped, (one, other) => {
        expect(labelOf(one) === labelOf(other)).toBe(fingerprint(one) === fingerprint(other));
      }),
      { numRuns: 5_000 },
    );
  });
});
