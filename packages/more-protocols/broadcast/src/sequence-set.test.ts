import { Random } from '@troupe/protocol/testing';
import { repetitions } from '@troupe/test/repetitions';
import { describe, expect, it } from 'vitest';
import { AHEAD_MAX, addSequence, createSequenceSet, hasSequence, raiseFloor } from './sequence-set.ts';

describe('the sequence set', () => {
  it('behaves like a plain set for any insertion order', () => {
    for (let seed = 0; seed < repetitions(300); seed++) {
      const random = new Random(seed);
      const set = createSequenceSet();
      const oracle = new Set<number>();
      for (let i = 0; i < 60; i++) {
        const number = random.below(30);
        if (random.below(10) === 0) {
          raiseFloor(set, number);
          for (let below = 0; below < number; below++) oracle.add(below);
        } else {
          expect(addSequence(set, number)).toBe(!oracle.has(number));
          oracle.add(number);
        }
        for (let any = 0; any < 30; any++) expect(hasSequence(set, any)).toBe(oracle.has(any));
        // Numbers below the floor are not stored individually.
        expect(Math.min(...set.ahead, Number.POSITIVE_INFINITY)).toBeGreaterThan(set.floor);
      }
    }
  });

  it('rejects numbers that are too far ahead', () => {
    const set = createSequenceSet();
    expect(addSequence(set, AHEAD_MAX + 1)).toBe(false);
    expect(addSequence(set, AHEAD_MAX)).toBe(true);
  });
});
