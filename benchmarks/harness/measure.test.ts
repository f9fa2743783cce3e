import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { cost, rate, type Workload } from '../workloads/workload.ts';
import { type Effort, figure, measure, quickEffort } from './measure.ts';
import type { Bench } from './outcome.ts';
import { Tally } from './tally.ts';

const EFFORT: Effort = {
  settleMilliseconds: 25,
  warmupMilliseconds: 10,
  slowWarmupMilliseconds: 10,
  sampleMilliseconds: 10,
  samples: 4,
  draws: 7,
  timeoutMilliseconds: 1_000,
};
const WORKLOAD: Workload = { name: 'counting', about: '', results: [rate('counting', 'messages/s')], count: 4_000 };

/** A fake subject that reports a fixed time per operation, and the count that `handled` returns. */
function subject(millisecondsEach: number, handled = (sent: number) => sent): Bench & { readonly counts: number[] } {
  const counts: number[] = [];
  return {
    counts,
    async run(count) {
      counts.push(count);
      return { sent: count, handled: handled(count), milliseconds: count * millisecondsEach };
    },
  };
}

test('a quick suite that is behind schedule reduces its effort', () => {
  const [inTime, late] = [quickEffort(0.5, 38_000), quickEffort(0.5, 44_000)];
  expect(late.warmupMilliseconds).toBeLessThan(inTime.warmupMilliseconds);
  expect(late.settleMilliseconds).toBeLessThan(inTime.settleMilliseconds);
  expect(quickEffort(0.01, 0)).toBe(inTime);
});

describe('measure', () => {
  test('takes the configured number of samples, each of the workload’s size', async () => {
    const fast = subject(0.001);
    const outcomes = await measure(fast, WORKLOAD, EFFORT);
    expect(outcomes.map((outcome) => outcome.sent)).toEqual([4_000, 4_000, 4_000, 4_000]);
    expect(outcomes.map((outcome) => figure(outcome, WORKLOAD.results[0]!))).toEqual(Array(4).fill(1_000_000));
  });

  test('lets a subject settle for the configured time before its first run', async () => {
    const fast = subject(0.001);
    const settled: unknown[] = [];
    const settle = async (milliseconds: number) => void settled.push({ milliseconds, runs: fast.counts.length });
    await measure({ ...fast, settle }, WORKLOAD, EFFORT);
    expect(settled).toEqual([{ milliseconds: 25, runs: 0 }]);
  });

  test('gives a slow subject as many operations as fit into the time of a sample', async () => {
    const outcomes = await measure(subject(0.1), WORKLOAD, EFFORT);
    expect(outcomes.map((outcome) => outcome.sent)).toEqual([100, 100, 100, 100]);
  });

  test('a subject slower than a sample still does one operation', async () => {
    const outcomes = await measure(subject(1_000), WORKLOAD, EFFORT);
    expect(outcomes.map((outcome) => outcome.sent)).toEqual([1, 1, 1, 1]);
  });

  test('warms up for warmsAfter operations, up to the time limit', async () => {
    const warmed = async (millisecondsEach: number) => {
      const slow = subject(millisecondsEach);
      await measure(slow, { ...WORKLOAD, warmsAfter: 2_000 }, { ...EFFORT, slowWarmupMilliseconds: 1_000, samples: 0 });
      return slow.counts.reduce((sum, count) => sum + count);
    };
    expect(await warmed(0.1)).toBe(2_000);
    expect(await warmed(1)).toBe(1_000);
  });

  test('does not warm up or resize a fixed workload', async () => {
    const start = subject(1_000);
    await measure(start, { ...WORKLOAD, fixed: true, count: 8 }, EFFORT);
    expect(start.counts).toEqual([8, 8, 8, 8]);
  });

  test('warms a subject up again if it has waited long for its first turn', async () => {
    vi.useFakeTimers({ toFake: ['performance'] });
    onTestFinished(() => void vi.useRealTimers());
    const [prompt, late] = [subject(1), subject(1)];
    await measure(prompt, WORKLOAD, EFFORT, async () => false);
    const outcomes = await measure(late, WORKLOAD, EFFORT, async () => {
      vi.advanceTimersByTime(60_000);
      return false;
    });
    expect(outcomes).toHaveLength(EFFORT.samples);
    expect(late.counts.length).toBeGreaterThan(prompt.counts.length);
  });

  test('warms up in several turns, and keeps a warm subject running while others warm up', async () => {
    const slow = subject(1);
    const turns: [isWarming: boolean, runs: number][] = [];
    let othersWarming = 2;
    const turn = async (isWarming: boolean) => {
      turns.push([isWarming, slow.counts.length]);
      return !isWarming && othersWarming-- > 0;
    };
    const effort = { ...EFFORT, slowWarmupMilliseconds: 20_000, samples: 1 };
    const outcomes = await measure(slow, { ...WORKLOAD, warmsAfter: 20_000 }, effort, turn);
    expect(turns.slice(0, 2).map(([isWarming]) => isWarming)).toEqual([true, true]);
    const runs = slow.counts.length - outcomes.length;
    expect(turns.filter(([isWarming]) => !isWarming).map(([, before]) => before)).toEqual([runs - 2, runs - 1, runs]);
  });

  test('does not force garbage collection after a warm-up', async () => {
    const gc = vi.fn();
    vi.stubGlobal('gc', gc);
    onTestFinished(() => void vi.unstubAllGlobals());
    const fixed = { ...WORKLOAD, fixed: true };
    await measure(subject(1), WORKLOAD, EFFORT);
    await measure({ ...subject(1), warm: subject(1).run }, fixed, EFFORT);
    expect(gc).not.toHaveBeenCalled();
    await measure(subject(1), fixed, EFFORT);
    expect(gc).toHaveBeenCalledTimes(EFFORT.samples);
  });

  test('takes effort.draws samples of an isDraw workload', async () => {
    const draw = subject(1_000);
    await measure(draw, { ...WORKLOAD, fixed: true, isDraw: true, count: 1 }, EFFORT);
    expect(draw.counts).toEqual(Array(EFFORT.draws).fill(1));
  });

  test('warms up with the subject’s warm method if it has one', async () => {
    const paused = subject(1_000);
    const warmed: number[] = [];
    const warm = async (count: number) => {
      warmed.push(count);
      return { sent: count, handled: count, milliseconds: 6 };
    };
    await measure({ ...paused, warm }, { ...WORKLOAD, fixed: true, count: 8 }, EFFORT);
    expect(warmed).toEqual([500, 833]);
    expect(paused.counts).toEqual([8, 8, 8, 8]);
  });

  test('a lost message is an error that gives the expected count', async () => {
    const lossy = subject(0.001, (sent) => (sent === 4_000 ? sent - 1 : sent));
    await expect(measure(lossy, WORKLOAD, EFFORT)).rejects.toThrow('Expected 4000 operations to be handled, got 3999');
  });

  test('a message handled twice is an error', async () => {
    const doubling = subject(0.001, (sent) => sent + 1);
    await expect(measure(doubling, WORKLOAD, EFFORT)).rejects.toThrow('Expected 500 operations to be handled, got 501');
  });

  test('a run in which nothing was sent is an error, not an infinite rate', async () => {
    const idle: Bench = { run: async () => ({ sent: 0, handled: 0, milliseconds: 0 }) };
    await expect(measure(idle, WORKLOAD, EFFORT)).rejects.toThrow('Expected 0 operations to be handled, got 0');
  });
});

describe('figure', () => {
  const outcome = { sent: 10, handled: 10, milliseconds: 5, figures: { 'ping-pong-p50': 1.5 } };

  test('prefers a reported figure to the computed rate', () => {
    expect(figure(outcome, cost('ping-pong-p50', 'µs'))).toBe(1.5);
    expect(figure(outcome, rate('ping-pong', 'round trips/s'))).toBe(2_000);
  });

  test('throws if a cost was not reported', () => {
    expect(() => figure(outcome, cost('ping-pong-p99', 'µs'))).toThrow('Expected the subject to report ping-pong-p99');
  });
});

describe('a tally', () => {
  test('also counts messages that arrive after the last expected one', async () => {
    const tally = new Tally();
    const outcome = await tally.time(2, () => {
      queueMicrotask(() => {
        tally.handled += 2;
        tally.end();
        setImmediate(() => tally.handled++);
      });
    });
    await new Promise(setImmediate);
    expect(outcome.handled).toBe(3);
  });
});
