import { describe, expect, it } from 'vitest';
import { type Timer, Timers } from './timers.ts';

/** Creates timers with a manually driven clock and alarm. */
function world() {
  let now = 0;
  let at = Number.POSITIVE_INFINITY;
  let ring: () => void = () => {};
  let rung = 0;
  const timers = new Timers({
    clock: { now: () => now, wall: () => now },
    alarm: (onRing) => {
      ring = onRing;
      return {
        set: (time) => {
          at = time;
        },
        clear: () => {
          at = Number.POSITIVE_INFINITY;
        },
      };
    },
  });
  const advance = (to: number): void => {
    while (at <= to) {
      now = Math.max(now, at);
      at = Number.POSITIVE_INFINITY;
      rung++;
      ring();
    }
    now = Math.max(now, to);
  };
  /** Advances the clock as if work took that long. @returns how often the alarm has fired */
  const work = (time: number): number => {
    now += time;
    return rung;
  };
  return { timers, advance, work, nextAlarm: () => at };
}

describe('the timers of a node', () => {
  it('fire in the order of a naive sorted list, whatever is set and cancelled', () => {
    // Try every permutation of a few times, with each one cancelled in turn.
    const TIMES = [0, 1, 1, 2, 3];
    for (const order of permutations([0, 1, 2, 3, 4]))
      for (let cancelled = -1; cancelled < order.length; cancelled++) {
        const { timers, advance } = world();
        const fired: number[] = [];
        const made: Timer[] = order.map((which) => timers.after(TIMES[which] as number, () => fired.push(which)));
        if (cancelled >= 0) timers.cancel(made[cancelled] as Timer);
        const expected = order
          .filter((_, place) => place !== cancelled)
          .map((which, place) => ({ which, place, at: TIMES[which] as number }))
          .sort((a, b) => a.at - b.at || a.place - b.place)
          .map(({ which }) => which);
        advance(10);
        expect(fired).toEqual(expected);
        expect(timers.size).toBe(0);
      }
  });

  it('yield to the event loop, and keep their order, when many slow ones are due together', () => {
    const { timers, advance, work } = world();
    const fired: number[] = [];
    const rings = new Set<number>();
    for (let each = 0; each < 100; each++)
      timers.set(1, () => {
        fired.push(each);
        rings.add(work(1));
      });
    advance(1);
    expect(fired).toEqual(Array.from({ length: 100 }, (_, each) => each));
    expect(rings.size).toBeGreaterThan(5);
  });

  it('set the alarm for the earliest timer, and clear it when there is none', () => {
    const { timers, nextAlarm } = world();
    const late = timers.after(50, () => {});
    const early = timers.after(20, () => {});
    expect(nextAlarm()).toBe(20);
    timers.cancel(early);
    expect(nextAlarm()).toBe(50);
    timers.cancel(late);
    timers.cancel(late);
    expect(nextAlarm()).toBe(Number.POSITIVE_INFINITY);
  });

  it('fire even if an earlier one threw', () => {
    const { timers, advance } = world();
    const fired: string[] = [];
    timers.after(1, () => {
      throw new Error('thrown by a timer');
    });
    timers.after(1, () => fired.push('second'));
    timers.after(5, () => fired.push('third'));
    expect(() => advance(1)).toThrow('thrown by a timer');
    advance(10);
    expect(fired).toEqual(['second', 'third']);
  });

  it('fire in the same alarm callback if they are set with no delay while others fire', () => {
    const { timers, advance } = world();
    const fired: number[] = [];
    timers.after(1, () => {
      fired.push(1);
      timers.after(0, () => fired.push(2));
    });
    advance(1);
    expect(fired).toEqual([1, 2]);
  });

  it('reject a time that is not a number, and keep their order', () => {
    const { timers, advance } = world();
    const fired: number[] = [];
    timers.after(2, () => fired.push(2));
    for (const at of [Number.NaN, 'soon', undefined])
      expect(() => timers.set(at as never, () => expect.fail('fired')), String(at)).toThrow(
        expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }),
      );
    timers.after(1, () => fired.push(1));
    advance(2);
    expect(fired).toEqual([1, 2]);
  });

  it('fire once at their final time when moved, after others due then, and postponing does not reset the alarm', () => {
    const { timers, advance, nextAlarm } = world();
    const fired: string[] = [];
    const election = timers.after(10, () => fired.push('old'));
    timers.after(25, () => fired.push('before'));
    for (let beat = 1; beat <= 15; beat++) {
      advance(beat);
      expect(timers.move(election, beat + 10, () => fired.push(`set at ${beat}`))).toBe(true);
    }
    // The alarm fired spuriously at 10, when the timer was due at 19.
    expect(nextAlarm()).toBe(19);
    advance(24);
    expect(fired).toEqual([]);
    advance(25);
    expect(fired).toEqual(['before', 'set at 15']);
    expect(timers.move(election, 30, () => expect.fail('fired'))).toBe(false);
    const sooner = timers.after(20, () => expect.fail('fired'));
    timers.move(sooner, 26, () => fired.push('sooner'));
    expect(nextAlarm()).toBe(26);
    advance(60);
    expect(fired).toEqual(['before', 'set at 15', 'sooner']);
  });

  it('neither fire nor set the alarm after close', () => {
    const { timers, advance, nextAlarm } = world();
    timers.after(1, () => expect.fail('fired'));
    timers.close();
    timers.cancel(timers.after(2, () => expect.fail('fired')));
    timers.after(3, () => expect.fail('fired'));
    expect(nextAlarm()).toBe(Number.POSITIVE_INFINITY);
    advance(5);
    expect(timers.size).toBe(0);
  });

  it('are all gone after clear', () => {
    const { timers, advance } = world();
    timers.after(1, () => expect.fail('fired'));
    timers.clear();
    advance(5);
    expect(timers.size).toBe(0);
  });
});

function permutations<T>(items: readonly T[]): T[][] {
  if (items.length === 0) return [[]];
  return items.flatMap((item, index) =>
    permutations([...items.slice(0, index), ...items.slice(index + 1)]).map((rest) => [item, ...rest]),
  );
}
