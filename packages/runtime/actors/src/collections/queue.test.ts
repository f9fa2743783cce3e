import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { Queue } from './queue.ts';

it('a queue behaves like an array, and does not retain removed items', async () => {
  const step = fc.tuple(fc.constantFrom('push', 'shift', 'promote'), fc.nat(40));
  await fc.assert(
    fc.property(fc.array(step, { size: 'medium' }), (steps) => {
      const queue = new Queue<number>();
      const model: number[] = [];
      let next = 0;
      for (const [what, most] of steps) {
        const count = Math.min(most, model.length);
        if (what === 'push') {
          for (let left = most; left > 0; left--) {
            queue.push(next);
            model.push(next++);
          }
        } else if (what === 'shift') {
          expect(Array.from({ length: count }, () => queue.shift())).toEqual(model.splice(0, count));
        } else {
          queue.promote(count);
          model.unshift(...model.splice(model.length - count));
        }
        expect(queue.toArray()).toEqual(model);
      }
      const { items } = queue as unknown as { items: unknown[] };
      expect(items.filter((item) => item !== undefined)).toHaveLength(model.length);
    }),
  );
});
