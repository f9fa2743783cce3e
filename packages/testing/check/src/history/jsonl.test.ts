import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { HistoryEvent } from './history.ts';
import { readJsonl, writeHistory } from './jsonl.ts';
import { readHistory } from './read-history.ts';
import { historyOf } from './recorder.ts';

const HEADER = '{"format":"troupe-history","version":1}';
const read = (...lines: string[]) => readJsonl([HEADER, ...lines].join('\n'));

// JSON has no -0.
const json = fc.jsonValue().map((value): unknown => JSON.parse(JSON.stringify(value)));
const turns = fc.array(
  fc.record({
    process: fc.oneof(fc.nat(), fc.string()),
    input: json,
    output: json,
    end: fc.constantFrom('ok', 'fail', 'info'),
  }),
);

test('a history survives a write and read round trip', async () => {
  await fc.assert(
    fc.property(turns, (drawn) => {
      const events = drawn.flatMap(({ process, input, output, end }): HistoryEvent[] => [
        { type: 'invoke', process, input },
        end === 'ok' ? { type: 'ok', process, output } : { type: end as 'fail' | 'info', process },
      ]);
      expect(readJsonl(writeHistory(events))).toEqual(historyOf(events));
    }),
    { numRuns: 300 },
  );
});

test('ignores informational fields and blank lines', () => {
  const history = read(
    '{"type":"invoke","process":1,"input":null,"time":5,"note":"n"}',
    '',
    '{"type":"info","process":1,"error":"timeout"}',
    '',
  );
  expect(history.operations).toMatchObject([{ process: 1, input: null, outcome: 'info', invoked: 0, completed: 1 }]);
});

test('keeps distinct integers above 2^53 distinct', () => {
  const [write, again] = read(
    '{"type":"invoke","process":1,"input":{"f":"write","value":9007199254740993}}',
    '{"type":"ok","process":1,"output":9007199254740992}',
    '{"type":"invoke","process":1,"input":[1234567890123456,-9223372036854775807,"9007199254740993"]}',
  ).operations;
  expect(write).toMatchObject({ input: { value: 9_007_199_254_740_993n }, output: 2 ** 53 });
  expect(again?.input).toEqual([1_234_567_890_123_456, -9_223_372_036_854_775_807n, '9007199254740993']);
});

const EVENTS: HistoryEvent[] = [
  { type: 'invoke', process: 'a', input: { f: 'write', value: '}],[{"' } },
  { type: 'ok', process: 'a', output: null },
  { type: 'invoke', process: 2, input: { f: 'read' } },
  { type: 'info', process: 2 },
];

test.each([
  ['on one line', JSON.stringify(EVENTS)],
  ['indented', JSON.stringify(EVENTS, null, 2)],
  ['with a header', JSON.stringify([JSON.parse(HEADER), ...EVENTS])],
])('reads events in one JSON array, %s', (_form, text) => {
  expect(readHistory(text)).toEqual(historyOf(EVENTS));
  expect(readHistory(text, { format: 'jsonl' })).toEqual(historyOf(EVENTS));
});

test('treats a missing output as unknown', () => {
  const { operations } = read('{"type":"invoke","process":1,"input":0}', '{"type":"ok","process":1}');
  expect(operations).toMatchObject([{ outcome: 'ok', output: undefined }]);
});

test.each([
  ['', `Line 1: expected the header ${HEADER}, got an empty file.`],
  [
    '{"type":"invoke","process":1,"input":0}',
    `Line 1: expected the header ${HEADER}, got {"type":"invoke","process":1,"input":0}.`,
  ],
  ['{"format":"troupe-history","version":2}', 'Line 1: expected version 1 of the format, got version 2.'],
  [`${HEADER}\n{"type":"invoke"`, 'Line 2: expected a JSON object, got {"type":"invoke".'],
  ['[{"format":"troupe-history","version":2}]', 'Line 1: expected version 1 of the format, got version 2.'],
  ['[\n{"type":"invoke","process":1,"input":0}', 'Line 2: expected a ] after the last event, got the end.'],
  [
    '[\n\n{"type":"ok","process":1,"ouput":3}]',
    'Line 3: expected fields type, process, output for ok, got field ouput.',
  ],
  [`${HEADER}\n\n[]`, 'Line 3: expected a JSON object, got [].'],
  [`${HEADER}\n{"type":"call","process":1}`, 'Line 2: expected type to be one of invoke, ok, fail, info, got "call".'],
  [`${HEADER}\n{"type":"ok","process":1.5}`, 'Line 2: expected process to be an integer or a string, got 1.5.'],
  [
    `${HEADER}\n{"type":"invoke","process":1}`,
    'Line 2: expected an input field in an invoke event, got {"type":"invoke","process":1}.',
  ],
  [
    `${HEADER}\n{"type":"ok","process":1,"ouput":3}`,
    'Line 2: expected fields type, process, output for ok, got field ouput.',
  ],
  [
    `${HEADER}\n{"type":"ok","process":1,"output":3}`,
    'Line 2: expected process 1 to invoke an operation first, got ok as event 0.',
  ],
])('rejects a malformed file with the line number: %j', (text, message) => {
  expect(() => readJsonl(text)).toThrow(expect.objectContaining({ code: 'TROUPE_HISTORY_MALFORMED', message }));
});

test.each([[1n], [Number.NaN], [-0], [new Date(0)], [{ at: [() => 0] }]])(
  'what JSON would change is not written: %s',
  (input) => {
    expect(() => writeHistory([{ type: 'invoke', process: 1, input }])).toThrow(
      expect.objectContaining({ code: 'TROUPE_HISTORY_MALFORMED', data: expect.objectContaining({ line: 2 }) }),
    );
  },
);

test('rejects a process that is not a safe integer, with the line number', () => {
  expect(() => read('{"type":"invoke","process":12345678901234567891,"input":1}')).toThrow(
    'Line 2: expected process to be an integer or a string, got "12345678901234567891".',
  );
});
