import { expect, test } from 'vitest';
import type { History } from './history.ts';
import { readHistory } from './read-history.ts';

const brief = ({ operations }: History) =>
  operations.map(({ process, input, outcome, output }) => [process, input, outcome, output]);

const CAS = [
  [0, { f: 'write', value: 1 }, 'ok', 1],
  [1, { f: 'cas', value: [1, 2] }, 'fail', undefined],
  [0, { f: 'read', value: null }, 'info', undefined],
];

const EDN = `{:process 0, :type :invoke, :f :write, :value 1, :time 10, :index 0}
; the nemesis is no client
{:process :nemesis, :type :info, :f :start, :value nil}
{:process 1 :type :invoke :f :cas :value [1 2]}
#_{:process 9 :type :ok :f :read}
#jepsen.history.Op{:process 0, :type :ok, :f :write, :value 1}
{:process 1 :type :fail :f :cas :value [1 2] :error [:duplicate-key "a\\"b"]}
{:process 0 :type :invoke :f :read}
{:process 0 :type :info :f :read :value :timed-out}
`;

const LOG = `INFO  jepsen.core - Worker 0 starting
INFO  jepsen.util - 0\t:invoke\t:write\t1
INFO  jepsen.util - :nemesis\t:info\t:start\tnil
INFO  jepsen.util - 1\t:invoke\t:cas\t[1 2]
INFO  jepsen.util - 0\t:ok\t:write\t1
INFO  jepsen.util - 1   :fail   :cas    [1 2]
2026-01-02 03:04:05,678 INFO [jepsen worker 0] jepsen.util: 0\t:invoke\t:read\tnil
INFO  jepsen.util - 0\t:info\t:read\t:timed-out
`;

// The format since 2017, with a timestamp and a thread name, and no hyphen after the logger.
const DATED_LOG = `INFO [2021-02-24 16:56:58,900] jepsen node n1 - jepsen.util Waiting for n1 ...
INFO [2021-02-24 16:56:58,996] jepsen worker 0 - jepsen.util 0\t:invoke\t:write\t1
INFO [2021-02-24 16:56:58,996] jepsen nemesis - jepsen.util :nemesis\t:info\t:start\tnil
INFO [2021-02-24 16:56:58,996] jepsen worker 1 - jepsen.util\t1\t:invoke\t:cas\t[1 2]
INFO [2021-02-24 16:56:58,997] jepsen worker 0 - jepsen.util 0\t:ok\t:write\t1
INFO [2021-02-24 16:56:58,998] jepsen worker 1 - jepsen.util 1  :fail   :cas    [1 2]
INFO [2021-02-24 16:56:58,998] jepsen worker 0 - jepsen.util 0\t:invoke\t:read\tnil
INFO [2021-02-24 16:56:59,998] jepsen worker 0 - jepsen.util 0\t:info\t:read\tnil\t[:crash "timed out"]
`;

const TXT = `0\t:invoke\t:write\t1
:nemesis\t:info\t:start\t#<not "EDN
1   :invoke :cas    [1 2]
0\t:ok\t:write\t1
1\t:fail\t:cas\t[1 2]\tERROR: could not serialize access (
  Hint: retry the transaction.
0\t:invoke\t:read\tnil

0\t:info\t:read\tnil\t:timeout
`;

const JSON_EVENTS = [
  { process: 0, type: 'invoke', f: 'write', value: 1, index: 0 },
  { process: 'nemesis', type: 'info', f: 'start' },
  { process: 1, type: ':invoke', f: ':cas', value: [1, 2] },
  { process: 0, type: 'ok', value: 1 },
  { process: 1, type: 'fail', f: 'cas', value: [1, 2], error: { text: '"}]' } },
  { process: 0, type: 'invoke', f: 'read', key: null },
  { process: 0, type: 'info', f: 'read' },
];

const FORMATS = {
  EDN,
  LOG,
  TXT,
  'JSON array': JSON.stringify(JSON_EVENTS, null, 2),
  'JSON lines': JSON_EVENTS.map((event) => JSON.stringify(event)).join('\n'),
};

test.each(Object.entries(FORMATS))('reads %s with any line ending', (_, text) => {
  for (const end of ['\n', '\r\n', '\r']) expect(brief(readHistory(text.replaceAll('\n', end)))).toEqual(CAS);
});

test('reads transactions without :process and :f as those of one client', () => {
  const value = [['append', 1, 2]];
  const text = '{:type :invoke :value [[:append 1 2]]} {:type :ok :value [[:append 1 2]]}';
  expect(brief(readHistory(text))).toEqual([[0, { f: 'txn', value }, 'ok', value]]);
});

test('places missing invocations of transactions as early as possible', () => {
  const text = '{:type :ok :process 0 :value []} {:type :ok :process 0 :value []} {:type :ok :value [[:r 1 nil]]}';
  expect(readHistory(text).operations.map(({ process, invoked, completed }) => [process, invoked, completed])).toEqual([
    [0, 0, 2],
    [-3, 1, 5],
    [0, 3, 4],
  ]);
});

test('keeps a keyword distinct from the string of the same name, unless the string is only in an error', () => {
  const write = '{:process 0 :type :invoke :f :write :value :a} {:process 0 :type :info :f :write :error "a"}';
  const read = '{:process 1 :type :invoke :f :read} {:process 1 :type :ok :f :read :value "a"}';
  expect(readHistory(write).operations).toMatchObject([{ input: { value: 'a' } }]);
  expect(readHistory(write + read).operations).toMatchObject([{ input: { value: ':a' } }, { output: 'a' }]);
});

test('reads the same history from EDN maps, an EDN vector or list, and logs', () => {
  expect(brief(readHistory(EDN))).toEqual(CAS);
  expect(brief(readHistory(`[${EDN}]`))).toEqual(CAS);
  expect(brief(readHistory(`; a comment first\n(${EDN})`))).toEqual(CAS);
  expect(brief(readHistory(LOG))).toEqual(CAS);
  expect(brief(readHistory(DATED_LOG))).toEqual(CAS);
  expect(brief(readHistory(`\uFEFF${LOG}`))).toEqual(CAS);
});

test('can treat a failed cas as an observed mismatch', () => {
  const [, cas] = readHistory(LOG, { failedCas: 'mismatch' }).operations;
  expect(cas).toMatchObject({ outcome: 'ok', output: false });
});

test('takes the key from the :key field or from a [key value] pair', () => {
  const field = readHistory(
    '{:process 0 :type :invoke :f :get :key "a" :value nil}\n{:process 0 :type :ok :f :get :key "a" :value ""}',
  );
  expect(brief(field)).toEqual([[0, { f: 'get', key: 'a', value: null }, 'ok', '']]);
  const tuple = readHistory(
    '{:process 0 :type :invoke :f :cas :value [7 [1 2]]}\n{:process 0 :type :ok :f :cas :value [7 [1 2]]}',
    { isKeyed: true },
  );
  expect(brief(tuple)).toEqual([[0, { f: 'cas', key: 7, value: [1, 2] }, 'ok', [1, 2]]]);
});

test.each([
  ['', 'Line 1: expected a history in JSON, EDN, or the text or log format of Jepsen, got an empty file.'],
  ['\n\nhello\n', 'Line 3: expected a history in JSON, EDN, or the text or log format of Jepsen, got hello.'],
  [
    '{:type :invoke :process 0 :f :read}\n{:type :okay :process 0 :f :read}',
    'Line 2: expected :type to be one of :invoke, :ok, :fail, :info, got "okay".',
  ],
  ['{:type :invoke :process 0.5M :f :read', 'Line 1: expected a } for this {, got the end.'],
  ['[{:type :invoke :process 0 :f :read}\n\n', 'Line 3: expected a ] after the last event, got the end.'],
  ['[{:type :invoke :process 0 :f :read}]\n{}', 'Line 2: expected the end after the last event, got more.'],
  ['{:type :invoke :process nil :f :read}', 'Line 1: expected :process to be a number, got null.'],
  ['{:type :invoke :process 0}', 'Line 1: expected :f to be a keyword, got none.'],
  ['[1]', 'Line 1: expected a map, got 1.'],
  [
    '{:type :invoke :process 99999999999999999999}',
    'Line 1: expected :process to be a number, got "99999999999999999999".',
  ],
  ['{:type :ok :process 0 :f :read}', 'Line 1: expected process 0 to invoke an operation first, got ok as event 0.'],
  ['INFO jepsen.util - 0 :invoke :read', 'Line 1: expected a value, got the end.'],
  ['0 :invoke :read nil\n0 ok :read 1', 'Line 2: expected a line such as "0 :invoke :read nil", got 0 ok :read 1.'],
  ['[{"type":"invoke","process":0,"f":"read"},\n{"f":', 'Line 2: expected a } for this {, got the end.'],
  ['[{"type":"invoke","process":0,"f":"read"}\n', 'Line 2: expected a ] after the last event, got the end.'],
  ['[{"type":"invoke","process":0,"f":"read"},\n7]', 'Line 2: expected a JSON object, got 7.'],
])('rejects a malformed file with the line number: %j', (text, message) => {
  expect(() => readHistory(text)).toThrow(expect.objectContaining({ code: 'TROUPE_HISTORY_MALFORMED', message }));
});

test('rejects an unknown format', () => {
  expect(() => readHistory('', { format: 'csv' as 'edn' })).toThrow(
    expect.objectContaining({ code: 'TROUPE_CHECK_OPTIONS' }),
  );
});

test('rejects a history whose clients all have names, instead of reading it as empty', () => {
  const named = '{:process "c1" :type :invoke :f :read} {:process "c1" :type :ok :f :read :value 7}';
  expect(() => readHistory(named)).toThrow(/numeric :process, got only names such as "c1"/);
});

test('rejects a completion whose :f differs from its invocation', () => {
  const other = '{:process 0 :type :invoke :f :write :value 1} {:process 0 :type :ok :f :read :value 7}';
  expect(() => readHistory(other)).toThrow(/:f to be :write, as in the invocation, got "read"/);
});
