import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suiteDirectory } from '@troupe/test/directories';
import { expect, test } from 'vitest';
import { troupe } from './troupe.fixture.ts';

const folder = suiteDirectory();

const file = (name: string, text: string): string => {
  const path = join(folder, name);
  writeFileSync(path, text);
  return path;
};

const HEADER = '{"format":"troupe-history","version":1}';
const WRITE = '{"type":"invoke","process":1,"input":{"f":"write","value":1}}\n{"type":"ok","process":1,"output":null}';
const read = (output: number) =>
  `{"type":"invoke","process":2,"input":{"f":"read"}}\n{"type":"ok","process":2,"output":${output}}`;
const good = file('good.jsonl', `${HEADER}\n${WRITE}\n${read(1)}\n`);
const bad = file('bad.jsonl', `${HEADER}\n${WRITE}\n${read(0)}\n`);

const check = (args: readonly string[], input = '') => troupe(['check', ...args], (child) => child.stdin?.end(input));

test('a linearizable history is ok, from a file and from standard input', async () => {
  const [named, piped] = await Promise.all([
    check([good, '--model', 'register']),
    check(['-', '--model', 'register'], readFileSync(good, 'utf8')),
  ]);
  expect(named).toMatchObject({ code: 0, stdout: expect.stringMatching(/^ok: 2 operations/) });
  expect(piped).toEqual(named);
});

test('reads UTF-16 from PowerShell and rejects invalid UTF-8', async () => {
  const written = `${HEADER}\n${WRITE.replace('"f"', '"key":"café","f"')}\n${read(1).replace('"f"', '"key":"cafè","f"')}\n`;
  const [utf16, latin1] = [join(folder, 'utf16.jsonl'), join(folder, 'latin1.jsonl')];
  writeFileSync(utf16, `\uFEFF${readFileSync(good, 'utf8')}`, 'utf16le');
  writeFileSync(latin1, written, 'latin1');
  const [saved, blurred] = await Promise.all([utf16, latin1].map((path) => check([path, '--model', 'register'])));
  expect(saved).toMatchObject({ code: 0, stdout: expect.stringMatching(/^ok: 2 operations/) });
  expect(blurred).toMatchObject({ code: 2, stderr: expect.stringContaining('not valid for encoding utf-8') });
});

test('an illegal history exits 1 and shows the culprit in text, JSON and HTML', async () => {
  const html = join(folder, 'page.html');
  const [told, plain] = await Promise.all([
    check([bad, '--model', 'register', '--html', html]),
    check([bad, '--model', 'register', '--json']),
  ]);
  expect(told).toMatchObject({
    code: 1,
    stdout: expect.stringContaining('no order explains operation 1 of process 2: read() → 0'),
  });
  expect(readFileSync(html, 'utf8')).toContain('longest linearizable prefix');
  expect(plain.code).toBe(1);
  expect(JSON.parse(plain.stdout)).toMatchObject({ verdict: 'illegal', partitions: [{ culprit: { index: 1 } }] });
});

test('loads a model from a module, and exits 2 if it is invalid or throws', async () => {
  const body = (step: string) => `export default { name: 'mine', init: () => 0, step: ${step} };\n`;
  const mine = file('mine.ts', body('(state: number) => state'));
  const failing = file('failing.mjs', body("() => { throw new Error('broken'); }"));
  const none = file('none.mjs', 'export default 3;\n');
  const runs = await Promise.all([mine, failing, none].map((model) => check([bad, '--model', model])));
  expect(runs[0]).toMatchObject({ code: 0, stdout: expect.stringContaining('model mine') });
  expect(runs[1]).toMatchObject({
    code: 2,
    stderr: expect.stringMatching(/TROUPE_MODEL_FAILED: .*operation 0.*Error: broken/),
  });
  expect(runs[2]).toMatchObject({ code: 2, stderr: expect.stringContaining('TROUPE_MODEL_INVALID') });
});

test('exits 2 without a verdict if the model fails to describe an operation', async () => {
  for (const [name, fails] of [
    ['describe', "() => { throw new Error('no words'); }"],
    ['describeState', '() => 5'],
  ]) {
    const model = `import { ILLEGAL } from '${import.meta.resolve('@troupe/check')}';
      export default { name: 'mute', init: () => 0, step: () => ILLEGAL, ${name}: ${fails} };\n`;
    expect(await check([good, '--model', file(`${name}.mjs`, model)])).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(`TROUPE_MODEL_FAILED: Expected ${name} of model mute to return a string`),
    });
  }
});

test('a malformed history exits 2 with the line number', async () => {
  const malformed = file('malformed.jsonl', `${HEADER}\n${WRITE}\n{"type":"ok"\n`);
  expect(await check([malformed, '--model', 'register'])).toMatchObject({
    code: 2,
    stdout: '',
    stderr: expect.stringContaining('TROUPE_HISTORY_MALFORMED: Line 4: expected a JSON object, got {"type":"ok".'),
  });
});

test.each([
  [[], 'Expected one FILE, got none.'],
  [[good], 'Expected --model, got none.'],
  [[good, '--model', 'regster'], "or the path of a module, got 'regster'."],
  [[good, '--model', './no-such.ts'], 'Cannot load the model module'],
  [['no-such.jsonl', '--model', 'register'], 'Cannot read'],
  [[good, '--model', 'register', '--budget', 'soon'], "Expected --budget to be a number above 0, got 'soon'."],
  [
    [good, '--model', 'register', '--format', 'csv'],
    "Expected --format to be one of auto, jsonl, edn, jepsen-log, jepsen-txt, jepsen-json, got 'csv'.",
  ],
  [[good, '--model', 'register', '--initial', 'a'], "Expected --initial to be JSON, got 'a'"],
  [[good, '--model', 'queue', '--initial', '1'], 'TROUPE_CHECK_OPTIONS'],
  [[good, '--model', 'queue'], 'TROUPE_MODEL_REFUSED: Expected f to be enqueue or dequeue for model queue'],
  [[good, '--model', 'register', '--html', join(folder, 'no', 'such', 'page.html')], 'Expected --html to name a file'],
  [[good, '--model', 'register', '--html', good], '--html would overwrite the history'],
  [['no-such.jsonl', '--model', 'causal', '--html', join(folder, 'none.html')], 'Model causal does not support --html'],
  [[good, '--model', file('null.mjs', 'throw null;\n')], 'Cannot load the model module'],
  [[good, '--modle', 'register'], "Unknown option '--modle'"],
])('wrong usage exits 2 with an explanation: %j', async (args, message) => {
  expect(await check(args)).toMatchObject({ code: 2, stdout: '', stderr: expect.stringContaining(message) });
});

test('a history with no completed operation is ok, with a warning', async () => {
  const pending = file('pending.edn', '{:process 0 :type :invoke :f :write :value 1}');
  expect(await check([pending, '--model', 'register'])).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('the verdict proves nothing'),
  });
});

test('reads a history from a pipe that is larger than the pipe buffer', async () => {
  const piped = await check(['-', '--model', 'register'], `${HEADER}\n${WRITE}\n${`${read(1)}\n`.repeat(4_000)}`);
  expect(piped).toMatchObject({ code: 0, stdout: expect.stringMatching(/^ok: 4,001 operations/) });
});

test('suggests --keyed if the values are [key value] pairs', async () => {
  const keyed = file(
    'keyed.txt',
    '0 :invoke :write [1 5]\n0 :ok :write [1 5]\n0 :invoke :read [2 nil]\n0 :ok :read [2 nil]',
  );
  expect(await check([keyed, '--model', 'register'])).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('--keyed'),
  });
  expect(await check([keyed, '--model', 'register', '--keyed'])).toMatchObject({ code: 0, stderr: '' });
});
