import { expect, test } from 'vitest';
import { CHECKERS } from './checkers.ts';
import { readJepsenEdn } from './history/jepsen.ts';
import { readJsonl } from './history/jsonl.ts';

const HEADER = '{"format":"troupe-history","version":1}';
const history = (...lines: string[]) => readJsonl([HEADER, ...lines].join('\n'));
const find = (name: string) => {
  const found = CHECKERS.find((checker) => checker.name === name);
  if (found === undefined) throw new Error(`expected a checker ${name}`);
  return found;
};

const stale = history(
  '{"type":"invoke","process":"a","input":{"f":"write","value":1}}',
  '{"type":"ok","process":"a","output":null}',
  '{"type":"invoke","process":"b","input":{"f":"read"}}',
  '{"type":"ok","process":"b","output":0}',
);

test('every checker has a unique name and a summary', () => {
  const names = CHECKERS.map(({ name }) => name);
  expect(new Set(names).size).toBe(names.length);
  expect(names).toEqual(expect.arrayContaining(['register', 'cas-register', 'key-value', 'queue', 'lock']));
  for (const { summary } of CHECKERS) expect(summary).toMatch(/^\S.*\S$/);
});

test('the text and JSON forms of a report agree', () => {
  const { verdict, lines, data } = find('register').check(stale, {});
  expect(verdict).toBe('illegal');
  expect(lines).toEqual([
    'illegal: 2 operations (0 failed, 0 pending) by 2 processes, 1 object searched, model register, 2 configurations',
    'the object: no order explains operation 1 of process b: read() → 0 (events 2 to 3)',
    'the object: events before 3 are linearizable, 1 order shown:',
    '  write(1) ⇒ 1',
  ]);
  expect(data).toEqual({
    verdict: 'illegal',
    model: 'register',
    operations: 2,
    failed: 0,
    pending: 0,
    processes: 2,
    configurations: 2,
    partitions: [
      {
        key: '',
        verdict: 'illegal',
        operations: 2,
        configurations: 2,
        culprit: { index: 1, process: 'b', input: { f: 'read' }, output: 0, invoked: 2, completed: 3 },
        prefixEnd: 3,
        partial: [{ order: [0], state: '1' }],
      },
    ],
  });
  expect(JSON.parse(JSON.stringify(data))).toEqual(data);
});

test('an unknown verdict reports the exhausted limit and the progress made', () => {
  const { verdict, lines } = find('register').check(stale, { milliseconds: 0, now: () => 0 });
  expect(verdict).toBe('unknown');
  expect(lines.slice(1)).toEqual([
    'the object: the search reached its time limit after 0 configurations',
    'the object: events before 1 are linearizable, 1 order shown:',
    '  nothing ⇒ null',
  ]);
});

test('only models with an initial value accept the initial option', () => {
  const first = history(
    '{"type":"invoke","process":"a","input":{"f":"read"}}',
    '{"type":"ok","process":"a","output":0}',
  );
  expect(find('register').check(first, { initial: 0 }).verdict).toBe('ok');
  expect(find('register').check(first, {}).verdict).toBe('illegal');
  expect(() => find('queue').check(first, { initial: 0 })).toThrow(
    expect.objectContaining({ code: 'TROUPE_CHECK_OPTIONS' }),
  );
});

test('reports EDN integers of any size', () => {
  const big = '9007199254740993';
  const read = readJepsenEdn(`{:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value ${big}}`);
  const { lines, data, html } = find('register').check(read, {});
  expect(lines[1]).toContain(`read() → "${big}"`);
  expect(data).toMatchObject({ partitions: [{ culprit: { output: big } }] });
  expect(html?.()).toContain(big);
});

test('reports integers above 2^53 as strings and still gives a verdict', () => {
  const long = '12345678901234567891';
  const lost = (key: string) =>
    history(
      `{"type":"invoke","process":"a","input":{"f":"write","key":${key},"value":${long}}}`,
      '{"type":"ok","process":"a","output":null}',
      `{"type":"invoke","process":"a","input":{"f":"read","key":${key}}}`,
      '{"type":"ok","process":"a","output":null}',
    );
  for (const name of ['register', 'sequential', 'causal', 'causal-memory', 'sessions']) {
    const { verdict, lines, data } = find(name).check(lost('"x"'), {});
    expect(verdict).toBe('illegal');
    expect(lines.join()).toContain(long);
    expect(() => JSON.stringify(data)).not.toThrow();
  }
  const { lines, data, html } = find('register').check(lost(long), {});
  expect(lines[1]).toContain(`object "${long}"`);
  expect(JSON.parse(JSON.stringify(data))).toMatchObject({ partitions: [{ key: long }] });
  expect(html?.()).toContain(long);
});
