import { expect, it } from 'vitest';
import { RandomChooser } from '../choices/random-chooser.ts';
import type { OutageShape } from './outage-plan.ts';
import { outageCut } from './outage-shapes.ts';

/** Returns the distinct cuts of node 0, after node 1 was cut off. Each is the sorted list of its blocked links. */
function cutsOf(shape: OutageShape, size: number): string[] {
  const chooser = new RandomChooser(1);
  const roles = { victim: 0, others: Array.from({ length: size - 1 }, (_, index) => index + 1), earlier: [1] };
  const cuts = Array.from({ length: 30 }, () => outageCut(shape, roles, (label, n) => chooser.choose(label, n)));
  return [
    ...new Set(
      cuts.map(({ links }) =>
        links
          .map((link) => link.join(''))
          .sort()
          .join(' '),
      ),
    ),
  ].sort();
}

it('a split makes halves, and keeps the earlier victim on the other side', () => {
  expect(cutsOf('split', 4)).toEqual(['01 02 10 13 20 23 31 32', '01 03 10 12 21 23 30 32']);
  expect(cutsOf('split', 3)).toEqual(['01 02 10 20', '01 10 12 21']);
});

it('a bridge leaves one peer, and a one-way outage one direction', () => {
  expect(cutsOf('bridge', 3)).toEqual(['01 10']);
  expect(cutsOf('one-way', 3)).toEqual(['01 02', '10 20']);
});
