/** The links that each shape of outage blocks. */
import type { Choose } from '@troupe/protocol';
import type { OutageShape } from './outage-plan.ts';
import type { Link } from './partition.ts';

export interface OutageCut {
  /** The indexes of the nodes that the victim's messages still reach. */
  readonly reached: readonly number[];
  readonly links: readonly Link[];
}

/** The nodes of a group, by index. */
export interface OutageRoles {
  readonly victim: number;
  readonly others: readonly number[];
  /** Those of the others that were cut off until now. They stay apart from the victim, as its rivals. */
  readonly earlier: readonly number[];
}

export function outageCut(shape: OutageShape, { victim, others, earlier }: OutageRoles, choose: Choose): OutageCut {
  const rest = others.toSorted((a, b) => Number(earlier.includes(a)) - Number(earlier.includes(b)));
  const takeOne = (): number[] =>
    rest.splice(choose('node that stays connected', Math.max(1, rest.length - earlier.length)), 1);
  const take = (count: number): number[] => Array.from({ length: count }).flatMap(takeOne);
  switch (shape) {
    case 'pause':
    case 'restarts':
      return { reached: [], links: between([victim], rest) };
    case 'split': {
      // The halves are as equal as possible. In an odd group, the victim's half is the minority or a bare majority.
      const size = others.length + 1;
      const half = Math.floor(size / 2) + (size % 2 === 1 ? choose('victim keeps a majority', 2) : 0);
      const reached = take(half - 1);
      return { reached, links: between([victim, ...reached], rest) };
    }
    case 'bridge':
      return { reached: take(1), links: between([victim], rest) };
    case 'one-way':
      return choose('victim still sends', 2) === 1
        ? { reached: rest, links: rest.map((other) => [other, victim]) }
        : { reached: [], links: rest.map((other) => [victim, other]) };
  }
}

function between(side: readonly number[], rest: readonly number[]): Link[] {
  return side.flatMap((a) =>
    rest.flatMap((b): Link[] => [
      [a, b],
      [b, a],
    ]),
  );
}
