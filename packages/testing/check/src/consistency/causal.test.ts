import * as fc from 'fast-check';
import { describe, expect, it, test } from 'vitest';
import type { Call, Operation } from '../history/history.ts';
import { HistoryRecorder } from '../history/recorder.ts';
import { isCausalByTrial, strictOrders } from './causal.fixture.ts';
import { type CausalLevel, checkCausal, CAUSAL_LEVELS as LEVELS } from './causal.ts';
import { processes } from './notation.fixture.ts';
import { smallHistories } from './random.fixture.ts';

const RUNS = Number(process.env['CHECK_RUNS'] ?? 300);

function patterns(level: CausalLevel, ...lines: string[]): string[] {
  return checkCausal(processes(...lines), { level }).violations.map(({ name }) => name);
}

describe('distinguishes the levels on the histories of figure 3 in the paper', () => {
  test.each<[string, string[], [string[], string[], string[]]]>([
    ['(a) memory, no convergence', ['w x 1, r x 2', 'w x 2, r x 1'], [[], ['CyclicCF'], []]],
    [
      '(b) convergence, no memory',
      ['w z 1, w x 1, w y 1', 'w x 2, r z -, r y 1, r x 2'],
      [[], [], ['WriteHBInitRead']],
    ],
    ['(c) consistency alone', ['w x 1', 'w x 2, r x 1, r x 2'], [[], ['CyclicCF'], ['CyclicHB']]],
    ['(d) all, though not sequential', ['w x 1, r y -, w y 1, r x 1', 'w x 2, r y -, w y 2, r x 2'], [[], [], []]],
    [
      '(e) none',
      ['w x 1, w y 1', 'r y 1, w x 2', 'r x 2, r x 1'],
      [['WriteCORead'], ['WriteCORead', 'CyclicCF'], ['WriteCORead', 'CyclicHB']],
    ],
  ])('%s', (_, lines, expected) => {
    expect(LEVELS.map((level) => patterns(level, ...lines))).toEqual(expected);
  });
});

describe('each bad pattern is found', () => {
  it('ThinAirRead: a read of a value that was never written, or whose write failed', () => {
    expect(patterns('causal-consistency', 'r x 1')).toEqual(['ThinAirRead']);
    expect(patterns('causal-consistency', 'w x 1!', 'r x 1')).toEqual(['ThinAirRead']);
  });

  it('CyclicCO: a read of a write that causally follows it', () => {
    expect(patterns('causal-consistency', 'r x 1, w y 1', 'r y 1, w x 1')).toEqual(['CyclicCO']);
    expect(patterns('causal-consistency', 'r x 1, w x 1')).toEqual(['CyclicCO']);
  });

  it('WriteCOInitRead: a read of the initial value that causally follows a write', () => {
    const { violations } = checkCausal(processes('w x 1, w y 1', 'r y 1, r x -'));
    expect(violations.map(({ name }) => name)).toEqual(['WriteCOInitRead']);
    expect(violations[0]!.because).toEqual([
      'p1 wrote 1 to x (operation 0) before p1 wrote 1 to y (operation 1)',
      'p1 wrote 1 to y (operation 1) before p2 read 1 from y (operation 2)',
      'p2 read 1 from y (operation 2) before p2 read null from x (operation 3)',
    ]);
  });

  it('WriteCORead: a read of a value overwritten in its causal past', () => {
    const { violations } = checkCausal(processes('w x 1, w x 2', 'r x 2, r x 1'));
    expect(violations.map(({ name }) => name)).toEqual(['WriteCORead']);
    expect(violations[0]!.operations.map(({ index }) => index)).toEqual([0, 1, 3]);
    expect(violations[0]!.explanation).toMatch(
      /^p2 read 1 from x \(operation 3\), an overwritten value, though p1 wrote 2 to x \(operation 1\) precedes it: /,
    );
  });
});

describe('indeterminate writes', () => {
  it('need not take effect', () => {
    expect(patterns('causal-consistency', 'w x 1?, r x -')).toEqual([]);
  });

  it('take effect if they were read, at any time after their predecessors', () => {
    expect(patterns('causal-consistency', 'w x 1?, r x -, r x 1')).toEqual([]);
    expect(patterns('causal-consistency', 'w y 1, w x 1?', 'r x 1, r y -')).toEqual(['WriteCOInitRead']);
  });
});

it('throws a typed error if the vector clocks do not fit in memory', () => {
  const operations = Array.from({ length: 100_000 }, (_, index): Operation<Call> => {
    const input = { f: 'write', key: 'x', value: index };
    return { index, process: index, input, outcome: 'ok', output: null, invoked: 2 * index, completed: 2 * index + 1 };
  });
  expect(() => checkCausal({ operations, eventCount: 200_000 })).toThrow(
    expect.objectContaining({ code: 'TROUPE_CHECK_UNDECIDED' }),
  );
});

it('ignores a read with an unknown result', () => {
  const { operations, eventCount } = processes('w x 1, r x -');
  const [write, read] = operations;
  expect(checkCausal({ operations: [write!, { ...read!, output: undefined }], eventCount }).verdict).toBe('ok');
});

describe('rejects a check that', () => {
  it.each(['w x 1 | w x 1', 'w x 1 | w x 1!', 'w x -'])('writes a value twice, or the initial one: %s', (lines) => {
    const history = processes(...lines.split(' | '));
    expect(() => checkCausal(history)).toThrow(expect.objectContaining({ code: 'TROUPE_WRITES_NOT_DISTINCT' }));
  });

  it('has an operation that is neither read nor write', () => {
    const [operation] = processes('w x 1').operations;
    const history = { operations: [{ ...operation!, input: { f: 'cas', value: [1, 2] } }], eventCount: 2 };
    expect(() => checkCausal(history)).toThrow(expect.objectContaining({ code: 'TROUPE_ACCESS_UNKNOWN' }));
  });

  it('is asked for a level that there is not', () => {
    const level = 'casual' as CausalLevel;
    expect(() => checkCausal(processes('w x 1'), { level })).toThrow(
      expect.objectContaining({ code: 'TROUPE_CHECK_OPTIONS' }),
    );
  });
});

describe('small histories match the brute-force oracle', () => {
  it('the oracle enumerates every partial order', () => {
    expect([1, 2, 3, 4, 5].map((size) => strictOrders(size).length)).toEqual([1, 3, 19, 219, 4231]);
  });

  it.each(LEVELS)('%s', async (level) => {
    const verdicts = { ok: 0, illegal: 0 };
    await fc.assert(
      fc.property(smallHistories(5), (lines) => {
        const history = processes(...lines);
        const { verdict } = checkCausal(history, { level });
        verdicts[verdict]++;
        expect(verdict).toBe(isCausalByTrial(history, level) ? 'ok' : 'illegal');
      }),
      { numRuns: RUNS },
    );
    expect(Math.min(verdicts.ok, verdicts.illegal)).toBeGreaterThan(RUNS / 50);
  });
});

test('treats -0 and 0 as the same value', () => {
  const recorder = new HistoryRecorder<Call, unknown>();
  recorder.invoke('a', { f: 'write', value: -0 });
  recorder.ok('a', null);
  recorder.invoke('a', { f: 'read' });
  recorder.ok('a', 0);
  expect(checkCausal(recorder.history()).verdict).toBe('ok');
});
