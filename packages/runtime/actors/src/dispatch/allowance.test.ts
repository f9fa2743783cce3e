import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { statsBlock } from '../kernel/stats.ts';
import { Allowance } from './allowance.ts';

it('shows the longest timeout of the running calls', async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.boolean(), fc.integer({ min: 1, max: 4 })), { size: 'medium' }), (changes) => {
      const stats = statsBlock();
      const allowance = new Allowance(stats, 0);
      const running: number[] = [];
      for (const [ends, timeout] of changes) {
        if (ends && running.includes(timeout)) allowance.remove(running.splice(running.indexOf(timeout), 1)[0]!);
        else {
          running.push(timeout);
          allowance.add(timeout);
        }
        expect(stats[0]).toBe(Math.max(0, ...running));
      }
    }),
  );
});
