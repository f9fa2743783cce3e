import { nodeId } from '@troupe/protocol';
import { expect, it } from 'vitest';
import { type Member, type Resolver, survives } from '../index.ts';

const SIDES = [0, 1, 2];

/** Yields every assignment of `size` members to three sides. The oldest member has the highest id. */
function* splits(size: number): Generator<Member[][]> {
  const members = Array.from({ length: size }, (_, index): Member => {
    return {
      id: nodeId(`n${index}`),
      status: 'active',
      incarnation: 2,
      joinOrder: size - index,
      role: '',
      metadata: {},
    };
  });
  for (let code = 0; code < 3 ** size; code++)
    yield SIDES.map((side) => members.filter((_, index) => Math.floor(code / 3 ** index) % 3 === side));
}

it.each<Resolver>([{ strategy: 'keep-majority' }, { strategy: 'keep-oldest' }, { strategy: 'static-quorum', size: 2 }])(
  '$strategy keeps at most one side of any split of up to six members',
  (resolver) => {
    const counts = new Set<number>();
    for (let size = 1; size <= 6; size++) {
      for (const sides of splits(size)) {
        const survivors = sides.filter((side, index) => survives(resolver, side, sides.toSpliced(index, 1).flat()));
        counts.add(survivors.length);
        if (sides[2]?.length === 0 && resolver.strategy !== 'static-quorum') expect(survivors).toHaveLength(1);
      }
    }
    expect(Math.max(...counts)).toBe(1);
  },
);
