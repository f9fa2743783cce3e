import { expect, test } from 'vitest';
import { checkSequential } from '../consistency/sequential.ts';
import type { Call, History, Process } from '../history/history.ts';
import { readJsonl } from '../history/jsonl.ts';
import { HistoryRecorder } from '../history/recorder.ts';
import { keyValue } from '../models/key-value.ts';
import { defineModel, type Model } from '../models/model.ts';
import { queue } from '../models/queue.ts';
import { casRegister, register } from '../models/register.ts';
import { checkLinearizability } from './linearizability.ts';

/**
 * `a:w1` invokes a write of 1 by client a. `a:ok` completes it, and `a:ok=1` adds an output. `r` is a read and `c12` a
 * cas.
 */
function written(text: string): History<Call, unknown> {
  const recorder = new HistoryRecorder<Call, unknown>();
  for (const [, process, what = ''] of text.matchAll(/(\w+):(\S+)/g)) {
    const client = process as Process;
    const [end, output] = what.split('=');
    if (end === 'ok') recorder.ok(client, output === undefined ? null : JSON.parse(output));
    else if (end === 'fail') recorder.fail(client);
    else if (end === 'info') recorder.info(client);
    else if (what === 'r') recorder.invoke(client, { f: 'read' });
    else if (what.startsWith('w')) recorder.invoke(client, { f: 'write', value: Number(what.slice(1)) });
    else recorder.invoke(client, { f: 'cas', value: [Number(what[1]), Number(what[2])] });
  }
  return recorder.history();
}

const verdict = (text: string) => checkLinearizability(written(text), casRegister()).verdict;

test('a read may miss a concurrent write but must see a completed one', () => {
  expect(verdict('a:w1 b:r b:ok=null a:ok b:r b:ok=1')).toBe('ok');
  expect(verdict('a:w1 b:r b:ok=1 a:ok')).toBe('ok');
  expect(verdict('a:w1 a:ok b:r b:ok=null')).toBe('illegal');
});

test('once a read has seen a write in progress, later reads must see it too', () => {
  expect(verdict('a:w1 b:r b:ok=1 c:r c:ok=null a:ok')).toBe('illegal');
});

test('only one of two swaps from the same value succeeds', () => {
  expect(verdict('a:w1 a:ok b:c12 c:c13 b:ok=true c:ok=false')).toBe('ok');
  expect(verdict('a:w1 a:ok b:c12 c:c13 b:ok=true c:ok=true')).toBe('illegal');
});

test('rejects an operation that returns before its invocation, or is ok without a return', () => {
  const write = { index: 0, process: 'a', input: { f: 'write', value: 1 }, outcome: 'ok', output: null } as const;
  for (const [invoked, completed] of [
    [5, 2],
    [0, undefined],
    [Number.NaN, 3],
  ] as const)
    for (const check of [checkLinearizability, checkSequential])
      expect(() => check({ operations: [{ ...write, invoked, completed }], eventCount: 9 }, register())).toThrow(
        expect.objectContaining({ code: 'TROUPE_HISTORY_EVENT' }),
      );
});

test('accepts operations in any order and treats events with equal indices as concurrent', () => {
  const operation = (input: Call, invoked: number, completed: number, output: unknown = null) =>
    ({ index: 0, process: invoked, input, outcome: 'ok', output, invoked, completed }) as const;
  const judge = (operations: History<Call>['operations']) =>
    [operations, operations.toReversed()].map(
      (some) => checkLinearizability({ operations: some, eventCount: 9 }, queue()).verdict,
    );
  const enqueue = (value: number, invoked: number, completed: number) =>
    operation({ f: 'enqueue', value }, invoked, completed);
  const dequeue = (value: number, invoked: number, completed: number) =>
    operation({ f: 'dequeue' }, invoked, completed, value);
  expect(judge([dequeue(1, 0, 2), enqueue(1, 1, 7), enqueue(2, 3, 4), enqueue(1, 5, 6)])).toEqual(['ok', 'ok']);
  expect(judge([dequeue(1, 0, 1), enqueue(1, 1, 2)])).toEqual(['ok', 'ok']);
  expect(judge([dequeue(1, 0, 1), enqueue(1, 2, 3)])).toEqual(['illegal', 'illegal']);
});

test('a pending write may take effect and be read later', () => {
  expect(verdict('a:w1 a:ok b:w2 b:info c:r c:ok=2')).toBe('ok');
  expect(verdict('a:w1 a:ok b:w2 c:r c:ok=2')).toBe('ok');
});

test('a pending write need not take effect', () => {
  expect(verdict('a:w1 a:ok b:w2 b:info c:r c:ok=1 c:r c:ok=1')).toBe('ok');
  expect(verdict('a:w1 a:ok b:w2 b:info')).toBe('ok');
  // This holds even if the model rejects the pending operation in every state that it could be applied to.
  const strict: Model<unknown, Call, unknown> = {
    ...casRegister(),
    step: (state, input, output) =>
      output === undefined && input.f === 'write' && state === 1
        ? casRegister().step('never', { f: 'cas', value: [0, 0] }, true)
        : casRegister().step(state, input, output),
  };
  expect(checkLinearizability(written('a:w1 a:ok b:w2 c:r c:ok=1'), strict).verdict).toBe('ok');
});

test('a pending write may take effect long after its info event, but only once', () => {
  expect(verdict('a:w1 a:ok b:w2 b:info c:r c:ok=1 d:w3 d:ok c:r c:ok=2')).toBe('ok');
  expect(verdict('a:w1 a:ok b:w2 b:info c:r c:ok=2 d:w3 d:ok c:r c:ok=2')).toBe('illegal');
});

test('a failed operation has no effect', () => {
  expect(verdict('a:w1 a:ok b:w2 b:fail c:r c:ok=1')).toBe('ok');
  expect(verdict('a:w1 a:ok b:w2 b:fail c:r c:ok=2')).toBe('illegal');
});

test('a completed operation with an unknown output still takes effect', () => {
  const recorder = new HistoryRecorder<Call, unknown>();
  recorder.invoke('a', { f: 'write', value: 1 });
  recorder.ok('a', undefined);
  recorder.invoke('a', { f: 'read' });
  recorder.ok('a', null);
  expect(checkLinearizability(recorder.history(), register()).verdict).toBe('illegal');
});

test('events are ordered by line, and timestamps are ignored', () => {
  const stale = (...times: number[]) =>
    readJsonl(`{"format":"troupe-history","version":1}
{"type":"invoke","process":"a","input":{"f":"write","value":1},"time":${times[0]}}
{"type":"ok","process":"a","output":null,"time":${times[1]}}
{"type":"invoke","process":"b","input":{"f":"read"},"time":${times[2]}}
{"type":"ok","process":"b","output":null,"time":${times[3]}}
`) as History<Call, unknown>;
  // By these timestamps the read would overlap or precede the write, and the history would be legal.
  expect(checkLinearizability(stale(5, 5, 5, 5), register()).verdict).toBe('illegal');
  expect(checkLinearizability(stale(5, 9, 1, 2), register()).verdict).toBe('illegal');
});

test('an illegal result has the culprit, the longest linearizable prefix and the orders tried', () => {
  const history = written('a:w1 a:ok b:w2 c:w3 b:ok c:ok d:r d:ok=1 a:r a:ok=2');
  const { verdict, partitions } = checkLinearizability(history, casRegister());
  expect(verdict).toBe('illegal');
  const [result] = partitions;
  if (result?.verdict !== 'illegal') throw new Error('expected an illegal partition');
  expect(result.culprit).toMatchObject({ process: 'd', output: 1 });
  expect(result.prefixEnd).toBe(7);
  // Both orders of the overlapping writes were tried, and they lead to different states.
  expect(result.partial.map(({ state }) => state).toSorted()).toEqual([2, 3]);
  for (const { operations } of result.partial)
    expect(operations.map(({ index }) => index).toSorted()).toEqual([0, 1, 2]);
  const prefix = { ...history, operations: history.operations.filter(({ invoked }) => invoked < 6) };
  expect(checkLinearizability(prefix, casRegister()).verdict).toBe('ok');
});

test('an ok result has an order that the model allows', () => {
  const { partitions } = checkLinearizability(written('a:w1 b:r b:ok=1 c:c12 a:ok d:r d:ok=2 c:info'), casRegister());
  const [result] = partitions;
  if (result?.verdict !== 'ok') throw new Error('expected a legal partition');
  expect(result.linearization.operations.map(({ process }) => process)).toEqual(['a', 'b', 'c', 'd']);
  expect(result.linearization.state).toBe(2);
});

test('visits each combination of pending writes and final state once', () => {
  const { verdict, configurations } = checkLinearizability(hard(8), casRegister());
  expect(verdict).toBe('illegal');
  expect(configurations).toBe(1 + 8 * 2 ** 7);
});

test('finds and names an illegal object among legal ones', () => {
  const recorder = new HistoryRecorder<Call, unknown>();
  for (const key of ['x', 'y', 'z']) {
    recorder.invoke(key, { f: 'put', key, value: '1' });
    recorder.ok(key, null);
    recorder.invoke(key, { f: 'get', key });
    recorder.ok(key, key === 'y' ? '2' : '1');
  }
  const { verdict, partitions } = checkLinearizability(recorder.history(), keyValue());
  expect(verdict).toBe('illegal');
  expect(partitions.filter((part) => part.verdict === 'illegal').map(({ key }) => key)).toEqual(['y']);
});

/** Pending writes and a read that none of them explains, which forces the search to try every subset. */
function hard(writes: number): History<Call, unknown> {
  const clients = Array.from({ length: writes }, (_, i) => `p${i}`);
  const begin = clients.map((client, i) => `${client}:w${100 + i}`);
  const end = clients.map((client) => `${client}:info`);
  return written([...begin, ...end, 'z:r', 'z:ok=77'].join(' '));
}

test('a search that exceeds its time limit is unknown', () => {
  let now = 0;
  const result = checkLinearizability(hard(40), casRegister(), { milliseconds: 10, now: () => now++ });
  expect(result.verdict).toBe('unknown');
  expect(result.partitions[0]).toMatchObject({ verdict: 'unknown', exhausted: 'time' });
});

test('a search that exceeds its memory limit is unknown', () => {
  const result = checkLinearizability(hard(40), casRegister(), { bytes: 200_000 });
  expect(result.partitions[0]).toMatchObject({ verdict: 'unknown', exhausted: 'memory' });
});

test('one illegal object makes the history illegal even if another exceeds the budget', () => {
  const history = hard(40);
  const keyed = history.operations.map((it) => ({ ...it, input: { ...it.input, key: 'hard' } }));
  const base = { process: 'q', outcome: 'ok', output: 1 } as const;
  const read = { ...base, index: 999, input: { f: 'read', key: 'easy' }, invoked: 900, completed: 901 };
  const both = { eventCount: 902, operations: [...keyed, read] };
  expect(checkLinearizability(both, casRegister(), { bytes: 200_000 }).verdict).toBe('illegal');
});

test.each([[{ milliseconds: -1, now: () => 0 }], [{ milliseconds: 5 }], [{ bytes: 0 }]])(
  'rejects an invalid budget: %j',
  (budget) => {
    expect(() => checkLinearizability(written(''), register(), budget)).toThrow(
      expect.objectContaining({ code: 'TROUPE_CHECK_OPTIONS' }),
    );
  },
);

test('rejects and names an operation that the model does not support', () => {
  expect(() => checkLinearizability(written('a:c12 a:ok=true'), register())).toThrow(
    expect.objectContaining({
      code: 'TROUPE_MODEL_REFUSED',
      message:
        'Expected f to be read or write for model register, got operation 0 of process a: {"f":"cas","value":[1,2]} with output true.',
    }),
  );
});

const counter = defineModel<{ n: number }, 'add' | 'get', number>({
  name: 'counter',
  init: () => ({ n: 0 }),
  step: (state, input, output) => {
    if (input === 'get') throw new Error(`no ${output}`);
    return { n: state.n + 1 };
  },
});

function counted(): History<'add' | 'get', number> {
  const recorder = new HistoryRecorder<'add' | 'get', number>();
  recorder.invoke('a', 'add');
  recorder.ok('a', 0);
  recorder.invoke('a', 'get');
  recorder.ok('a', 1);
  return recorder.history();
}

test('rejects array keys, which would split one object into several', () => {
  const recorder = new HistoryRecorder<Call, unknown>();
  const key = () => ['a', 1] as unknown as string;
  recorder.invoke('a', { f: 'write', key: key(), value: 1 });
  recorder.ok('a', null);
  recorder.invoke('a', { f: 'read', key: key() });
  recorder.ok('a', null);
  for (const check of [checkLinearizability, checkSequential])
    expect(() => check(recorder.history(), register())).toThrow(
      expect.objectContaining({
        code: 'TROUPE_MODEL_REFUSED',
        message: 'Expected keys to be strings or numbers for model register, got ["a",1] of operation 0.',
      }),
    );
});

test('rejects a write without a value', () => {
  const recorder = new HistoryRecorder<Call, unknown>();
  recorder.invoke('a', { f: 'write', vlaue: 1 } as Call);
  expect(() => checkLinearizability(recorder.history(), register())).toThrow(/Expected a write to have a value/);
});

test('reports the operation on which a model throws', () => {
  expect(() => checkLinearizability(counted(), counter)).toThrow(
    expect.objectContaining({
      code: 'TROUPE_MODEL_FAILED',
      message: 'Model counter failed on operation 1 of process a: step() threw Error: no 1.',
      cause: expect.objectContaining({ message: 'no 1' }),
      data: expect.objectContaining({ operation: 1, input: 'get' }),
    }),
  );
  const failing = () => {
    throw new Error('no');
  };
  for (const part of ['init', 'partition', 'isReadOnly', 'expects'] as const)
    expect(() => checkLinearizability(counted(), { ...counter, [part]: failing })).toThrow(
      expect.objectContaining({ code: 'TROUPE_MODEL_FAILED' }),
    );
});

test('detects a model that mutates a state or changes it in a read-only operation', () => {
  const inPlace: typeof counter = {
    ...counter,
    step: (state) => {
      state.n++;
      return state;
    },
  };
  expect(() => checkLinearizability(counted(), inPlace)).toThrow(
    expect.objectContaining({ code: 'TROUPE_MODEL_FAILED' }),
  );
  const inMap = defineModel<Map<string, number>, 'add' | 'get', number>({
    name: 'map',
    init: () => new Map(),
    step: (state) => state.set('n', (state.get('n') ?? 0) + 1),
  });
  expect(() => checkLinearizability(counted(), inMap)).toThrow('step() mutated the state');
  const lying: typeof counter = { ...counter, isReadOnly: () => true };
  expect(() => checkLinearizability(counted(), lying)).toThrow('a different state for a read-only operation');
});

test('a long history with little concurrency needs one configuration per operation', () => {
  const recorder = new HistoryRecorder<Call, unknown>();
  for (let i = 0; i < 20_000; i++) {
    recorder.invoke('a', i % 2 === 0 ? { f: 'write', value: i } : { f: 'read' });
    recorder.ok('a', i % 2 === 0 ? null : i - 1);
  }
  const { verdict, configurations } = checkLinearizability(recorder.history(), register());
  expect(verdict).toBe('ok');
  expect(configurations).toBe(10_000);
});
