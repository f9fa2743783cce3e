import { repetitions } from '@troupe/test/repetitions';
import { expect, it } from 'vitest';
import { Random } from './testing/random.ts';
import { type Scheduled, TimeHeap } from './time-heap.ts';

it('returns items by time and then in insertion order, after any additions, moves and removals', () => {
  for (let seed = 0; seed < repetitions(200); seed++) {
    const random = new Random(seed);
    const heap = new TimeHeap<Scheduled>();
    const oracle: Scheduled[] = [];
    for (let step = 0; step < 120; step++) {
      const action = oracle.length === 0 ? 0 : random.below(6);
      if (action < 3) {
        const item = { at: 0, order: 0, heapIndex: -1 };
        heap.add(random.below(20), item);
        oracle.push(item);
      } else if (action === 3) expect(heap.take()).toBe(oracle.shift());
      else {
        const [item] = oracle.splice(random.below(oracle.length), 1) as [Scheduled];
        if (action === 4) heap.remove(item);
        else {
          heap.move(random.below(20), item);
          oracle.push(item);
        }
      }
      oracle.sort((a, b) => a.at - b.at);
      expect(heap.first).toBe(oracle[0]);
      expect(heap.size).toBe(oracle.length);
    }
  }
});
