import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { baselinesIn, compared } from './compare.ts';
import { htmlReport } from './html-report.ts';
import { defineBenchmark } from './index.ts';
import { applyLoad } from './load.ts';
import type { Result } from './result.ts';
import { textReport } from './text-report.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Measures for 2 s of virtual time. Each operation sends 3 messages. */
async function measure(
  duration: (count: number) => number,
  rate: number | null = null,
  concurrency = 1,
): Promise<Result> {
  const counts = new Array<number>(concurrency).fill(0);
  const measuring = applyLoad(
    {
      run: async (_, count) => await new Promise((resolve) => setTimeout(resolve, duration(count))),
      tolerates: (error) => error instanceof RangeError,
      counts,
      rate,
      timeoutSeconds: 3,
      signal: new AbortController().signal,
      countMessages: () => 3 * counts.reduce((sum, count) => sum + count),
      onTick() {},
    },
    2,
  );
  await Promise.allSettled([measuring, vi.advanceTimersByTimeAsync(5_000)]);
  const settings = { benchmark: '<b>', nodes: 1, concurrency, payload: 0, rate, storage: 'memory' } as const;
  const outcome = {
    operation: undefined,
    isChecked: true,
    problem: undefined,
    warnings: [],
    otherProcessesShare: null,
  } as const;
  return { ...settings, ...(await measuring), ...outcome };
}

it('reports throughput, latency and messages per operation', async () => {
  const result = await measure(() => 20, null, 2);
  expect(result).toMatchObject({ operations: 200, operationsPerSecond: 100, messagesPerOperation: 3, rounds: 5 });
  expect(result.latencyP50Microseconds).toBeCloseTo(20_000, -2);
});

it('shows a stall at a fixed rate, which a closed loop hides', async () => {
  const stalling = (count: number): number => (count === 10 ? 500 : 5);
  expect((await measure(stalling)).latencyP99Microseconds).toBeCloseTo(5_000, -2);
  const paced = await measure(stalling, 100);
  expect(paced).toMatchObject({ operations: 200, unsent: 0 });
  expect(paced.latencyP99Microseconds).toBeCloseTo(490_000, -4);
});

it('counts the operations that an overloaded subject never began', async () => {
  const result = await measure(() => 40, 100, 2);
  expect(result).toMatchObject({ operations: 100, unsent: 100 });
  expect(textReport([result], '')).toContain('The rate was not reached');
});

it('counts tolerated failures outside the figures, and rejects with any other error', async () => {
  const failing = (error: Error) => (count: number) => {
    if (count % 2 === 0) throw error;
    return 20;
  };
  const result = await measure(failing(new RangeError('out of stock')));
  expect(result).toMatchObject({ operations: 100, failed: 99, operationsPerSecond: 50 });
  expect(result.latencyP50Microseconds).toBeCloseTo(20_000, -2);
  expect(textReport([result], '')).toContain('99 of 199 operations failed');
  await expect(measure(failing(new TypeError('a defect')))).rejects.toThrow('a defect');
});

it('rejects if an operation hangs', async () => {
  await expect(measure(() => 60_000)).rejects.toThrow('did not finish within 3 s');
});

it('tells a difference from noise', async () => {
  const earlier = baselinesIn({ version: 1, results: [await measure((count) => (count < 50 ? 20 : 40))] });
  const verdict = async (duration: number) =>
    compared(await measure(() => duration), earlier).comparison?.operationsPerSecond?.verdict;
  expect([await verdict(10), await verdict(30), await verdict(80)]).toEqual(['better', 'within the noise', 'worse']);
  expect(compared(await measure(() => 80, 10), earlier).comparison).toBeNull();
});

it('draws one line through the loads of a benchmark, in each of two charts', async () => {
  const page = htmlReport([await measure(() => 100), await measure(() => 200, null, 4)], 'title', 'machine');
  expect(page.match(/<polyline points="\d+,\d+ \d+,\d+"/g)).toHaveLength(2);
  expect(page).not.toMatch(/<b>|NaN|undefined/);
});

it.each([{ run: undefined }, { check: true }, { tolerates: true }, { nodes: 0 }, { teardown() {} }])(
  'rejects the definition %o',
  (wrong) => {
    expect(() => defineBenchmark({ setup() {}, run() {}, ...wrong } as never)).toThrow(Object.keys(wrong)[0]);
  },
);
