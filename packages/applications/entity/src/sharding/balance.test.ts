import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { balance } from './balance.ts';

it('keeps the nodes even, and moves only the shards of a node that comes or goes', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 20 }), fc.array(fc.integer({ min: 1, max: 24 })), (count, changes) => {
      const nodes = new Set(Array.from({ length: count }, (_, index) => `n${index}`));
      let before = balance([...nodes], []);
      for (const changed of changes.map((index) => `n${index}`)) {
        if (!nodes.delete(changed)) nodes.add(changed);
        const after = balance([...nodes], before);
        for (const node of nodes)
          expect(Math.abs(after.filter((each) => each === node).length - 256 / nodes.size)).toBeLessThan(1);
        expect(
          after.filter((node, shard) => node !== before[shard] && ![node, before[shard]].includes(changed)),
        ).toEqual([]);
        before = after;
      }
    }),
    { numRuns: 30 },
  );
});
