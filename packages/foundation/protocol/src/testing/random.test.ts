import { describe, expect, it } from 'vitest';
import { Random } from './random.ts';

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
