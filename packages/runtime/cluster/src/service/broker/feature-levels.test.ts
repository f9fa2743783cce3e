import { FEATURE_LEVEL, FEATURE_LEVEL_MIN } from '@troupe/actors/internal';
import { describe, expect, it } from 'vitest';
import { ABSENCE_MAX, FeatureLevels } from './feature-levels.ts';

/** `b2` is the second incarnation of the process `b`. */
const id = (incarnation: string) => ({ process: incarnation.charAt(0), incarnation });
const CURRENT = { level: FEATURE_LEVEL, lowest: FEATURE_LEVEL };
const PREVIOUS = { level: FEATURE_LEVEL_MIN, lowest: FEATURE_LEVEL_MIN };

function lowestAfter(levels: FeatureLevels, elapsed: number, ...present: string[]): number {
  levels.update(new Set(present), elapsed);
  return levels.lowest;
}

describe('the feature level of a cluster', () => {
  it('drops with the first heartbeat of the previous release', () => {
    const a = new FeatureLevels(id('a1'));
    a.onHeartbeat(id('b1'), PREVIOUS);
    expect(a.lowest).toBe(FEATURE_LEVEL_MIN);
  });

  it.each([[undefined], [['high']], [[1]]])('ignores the members of a stored view with the levels %j', (levels) => {
    const a = new FeatureLevels(id('a1'));
    a.onView([id('b1')], levels);
    expect([a.lowest, lowestAfter(a, 1, 'a1')]).toEqual([FEATURE_LEVEL, FEATURE_LEVEL]);
  });

  it('does not exceed the level of this process', () => {
    const a = new FeatureLevels(id('a1'));
    a.onHeartbeat(id('b1'), { level: 99, lowest: 99 });
    expect(lowestAfter(a, 1, 'a1', 'b1')).toBe(FEATURE_LEVEL);
  });

  it('comes from the view for a member that sends no heartbeats', () => {
    const a = new FeatureLevels(id('a1'));
    a.onView([id('b1')], [FEATURE_LEVEL]);
    expect(a.lowest).toBe(FEATURE_LEVEL);
    const members = ['a1', 'b1', 'c1'];
    a.onView(members.map(id), Array(3).fill(FEATURE_LEVEL_MIN));
    expect(lowestAfter(a, 2 * ABSENCE_MAX, ...members)).toBe(FEATURE_LEVEL_MIN);
    expect(a.of(members.map(id))).toEqual([FEATURE_LEVEL, FEATURE_LEVEL, FEATURE_LEVEL_MIN]);
  });

  it('rises when the name of an earlier release returns upgraded', () => {
    const a = new FeatureLevels(id('a1'));
    a.onHeartbeat(id('b1'), PREVIOUS);
    expect(lowestAfter(a, 1, 'a1')).toBe(FEATURE_LEVEL_MIN);
    a.onHeartbeat(id('b2'), PREVIOUS);
    expect(lowestAfter(a, 1, 'a1', 'b2')).toBe(FEATURE_LEVEL_MIN);
    a.onHeartbeat(id('b3'), CURRENT);
    expect(lowestAfter(a, 1, 'a1', 'b3')).toBe(FEATURE_LEVEL);
  });

  it('waits a limited time for an absent process, also in a process that has never met it', () => {
    const [a, c] = [new FeatureLevels(id('a1')), new FeatureLevels(id('c1'))];
    const exchange = (elapsed: number): number[] => {
      a.onHeartbeat(id('c1'), c.announced);
      const first = lowestAfter(a, elapsed, 'a1', 'c1');
      c.onHeartbeat(id('a1'), a.announced);
      return [first, lowestAfter(c, elapsed, 'a1', 'c1')];
    };
    a.onHeartbeat(id('b1'), PREVIOUS);
    expect(exchange(ABSENCE_MAX - 1)).toEqual([FEATURE_LEVEL_MIN, FEATURE_LEVEL_MIN]);
    expect(exchange(1)).toEqual([FEATURE_LEVEL, FEATURE_LEVEL]);
  });
});
