import { expect, test } from 'vitest';
import { ObjectNumbers } from './object-numbers.ts';

const COUNT = 20_000;
const kinds: Readonly<Record<string, (at: number) => object>> = {
  'records with an id': (id) => ({ type: 'item', id }),
  'records with a text': (at) => ({ name: `user-${at}` }),
  'times, in order': (at) => ({ at: 1.7e12 + 1_000 * at }),
  'points of a grid': (at) => ({ x: at % 100, y: Math.trunc(at / 100) }),
  fractions: (at) => [at / COUNT, 1],
  pairs: (at) => [at, 'same'],
};

test.each(Object.entries(kinds))('%s are spread over the Maps, so that each stays small', (_, make) => {
  const numbers = new ObjectNumbers();
  const objects = Array.from({ length: COUNT }, (_, at) => make(at));
  for (const [number, object] of objects.entries()) numbers.set(object, number);
  expect(numbers.largest).toBeLessThan(COUNT / 10);
  for (const [number, object] of objects.entries()) expect(numbers.get(object)).toBe(number);
  numbers.delete(objects[7] as object);
  expect(numbers.get(objects[7] as object)).toBeUndefined();
});

test('any object can be numbered, whatever it contains', () => {
  const numbers = new ObjectNumbers();
  const broken = {
    get part(): never {
      throw new Error('broken');
    },
  };
  const odd = [
    {},
    [],
    [Number.NaN, -0],
    { huge: 1e308, more: 1e308 },
    { justBelowTheGoldenRatio: 1.6180339887498945 },
    { of: null },
    new Map(),
    new Uint8Array(9),
    broken,
  ];
  for (const [number, object] of odd.entries()) numbers.set(object, number);
  expect(odd.map((object) => numbers.get(object))).toEqual(odd.keys().toArray());
});
