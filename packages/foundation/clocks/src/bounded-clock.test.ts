import { nodeId, type Ticks } from '@troupe/protocol';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { boundedClock, commitWait, intervalAt, isAfter, isBefore, synchronise } from './bounded-clock.ts';
import { execute, pairs } from './execution.fixture.ts';
import { readPhysical } from './physical-clock.ts';

const n1 = nodeId('n1');
const drift = 300;
const offset = 4;
const clock = boundedClock({ driftPerMillionMax: drift, uncertaintyTicks: offset as Ticks });
/** Drift and offset stay within the clock's options, with a margin for rounding the reading down. */
const physical = (node: number, time: number) =>
  readPhysical({ driftPerMillion: node % 2 === 0 ? drift : -drift, offset: (node % 3) - 1 }, time);

describe('a clock of bounded uncertainty', () => {
  it('contains the true time', async () => {
    await fc.assert(
      fc.property(fc.integer(), (seed) => {
        for (const { stamp, time } of execute(clock, { seed, events: 200, physical })) {
          expect(stamp.earliest).toBeLessThanOrEqual(time);
          expect(stamp.latest).toBeGreaterThanOrEqual(time);
        }
      }),
    );
  });

  it('contains the true time after any duration at the maximum drift', async () => {
    await fc.assert(
      fc.property(
        fc.nat(500_000),
        fc.constantFrom(-1, 1),
        fc.nat(1e9),
        fc.nat(1e9),
        (driftPerMillionMax, way, start, later) => {
          const state = boundedClock({ driftPerMillionMax, uncertaintyTicks: 0 as Ticks }).init(n1);
          const model = { driftPerMillion: way * driftPerMillionMax, offset: 0 };
          const synced = readPhysical(model, start);
          synchronise(state, synced, { earliest: start, latest: start });
          const { earliest, latest } = intervalAt(state, readPhysical(model, start + later));
          // Allow for rounding errors.
          expect(earliest).toBeLessThanOrEqual(start + later + 1e-3);
          expect(latest).toBeGreaterThanOrEqual(start + later - 1e-3);
        },
      ),
    );
  });

  it('orders events only in agreement with true time', () => {
    let ordered = 0;
    for (const [e, f] of pairs(execute(clock, { seed: 5, events: 200, physical }))) {
      if (clock.compare(e.stamp, f.stamp) !== 'before') continue;
      ordered++;
      expect(e.time).toBeLessThan(f.time);
    }
    expect(ordered).toBeGreaterThan(100);
  });

  it('reports a timestamp as past after the commit wait, and not before', async () => {
    const drifts = fc.nat(500_000);
    await fc.assert(
      fc.property(drifts, fc.nat(1e9), fc.nat(1e6), (driftPerMillionMax, start, later) => {
        const state = boundedClock({ driftPerMillionMax }).init(n1);
        intervalAt(state, start);
        const now = start + later;
        const stamp = intervalAt(state, now);
        const wait = commitWait(state, stamp, now);
        expect(isAfter(state, stamp.latest, now + wait)).toBe(true);
        expect(isAfter(state, stamp.latest, now + wait - 2)).toBe(false);
        expect(commitWait(state, stamp, now + wait)).toBe(0);
      }),
    );
  });

  it('has the uncertainty of its last synchronisation plus the drift since then', () => {
    const state = boundedClock({ driftPerMillionMax: 500_000, uncertaintyTicks: 50 as Ticks }).init(n1);
    expect(intervalAt(state, 100)).toEqual({ earliest: 50, latest: 150 });
    synchronise(state, 200, { earliest: 300, latest: 304 });
    expect(intervalAt(state, 200)).toEqual({ earliest: 300, latest: 304 });
    // With 50% drift, 900 local ticks take 600 to 1,800 true ticks.
    expect(intervalAt(state, 1_100)).toEqual({ earliest: 900, latest: 2_104 });
    expect([isBefore(state, 2_105, 1_100), isBefore(state, 2_104, 1_100)]).toEqual([true, false]);
    for (const [earliest, latest] of [
      [2, 1],
      [0, Number.POSITIVE_INFINITY],
      [Number.NaN, 1],
    ] as const)
      expect(() => synchronise(state, 1, { earliest, latest })).toThrow('Expected an interval');
    expect(() => synchronise(state, Number.NaN, { earliest: 1, latest: 2 })).toThrow('got NaN');
    expect(intervalAt(state, 200)).toEqual({ earliest: 300, latest: 304 });
  });

  it('rejects malformed intervals and invalid options', () => {
    for (const stamp of [undefined, {}, { earliest: 2, latest: 1, node: n1 }, { earliest: 'a', latest: 'b', node: n1 }])
      expect(clock.refusal(clock.init(n1), stamp, 0 as Ticks)).toBe('a malformed stamp');
    expect(() => boundedClock({ driftPerMillionMax: 1e6 })).toThrow('Expected driftPerMillionMax');
    expect(() => boundedClock({ uncertaintyTicks: Number.POSITIVE_INFINITY as Ticks })).toThrow('got Infinity');
  });
});
