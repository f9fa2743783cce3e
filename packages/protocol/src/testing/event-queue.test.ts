import { describe, expect, it } from 'vitest';
import { EventQueue } from './event-queue.ts';
import { Random } from './random.ts';

describe('the event queue', () => {
  it('returns items by time, then in insertion order', () => {
    for (let seed = 0; seed < 200; seed++) {
      const random = new Random(seed);
      const queue = new EventQueue<number>();
      const oracle: { at: number; item: number }[] = [];
      for (let item = 0; item < 80; item++) {
        if (random.below(3) > 0) {
          const at = random.below(20);
          queue.add(at, item);
          oracle.push({ at, item });
        } else {
          oracle.sort((a, b) => a.at - b.at);
          expect(queue.nextAt).toBe(oracle[0]?.at);
          expect(queue.take()).toBe(oracle.shift()?.item);
        }
      }
    }
  });
});

describe('the random generator', () => {
  it('is deterministic for a seed and roughly uniform', () => {
    const draw = (seed: number) => {
      const random = new Random(seed);
      return Array.from({ length: 6_000 }, () => random.below(6));
    };
    expect(draw(7)).toEqual(draw(7));
    expect(draw(7)).not.toEqual(draw(8));
    const counts = [0, 1, 2, 3, 4, 5].map((face) => draw(7).filter((value) => value === face).length);
    for (const count of counts) expect(Math.abs(count - 1_000)).toBeLessThan(150);
  });
});
