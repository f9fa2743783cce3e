import { expect, test } from 'vitest';
import { EDN_DEPTH_MAX, EdnReader } from './edn.ts';
import { EdnConverter } from './edn-values.ts';

function read(text: string): unknown {
  const value = new EdnReader(text).value();
  return new EdnConverter(value).toPlain(value);
}

test.each<[string, unknown]>([
  ['nil', null],
  ['true', true],
  ['-12', -12],
  ['+7', 7],
  ['12N', 12],
  ['9007199254740993', 9007199254740993n],
  ['1.5e3', 1500],
  ['2.50M', 2.5],
  [':a/b', 'a/b'],
  ['"a\\n\\u00e9\\"b"', 'a\né"b'],
  ['\\a', 'a'],
  ['\\newline', '\n'],
  ['\\(', '('],
  ['[1, [2 3] (4)]', [1, [2, 3], [4]]],
  ['#{1 2}', [1, 2]],
  ['{:a 1 "b" {2 nil}}', { a: 1, b: { 2: null } }],
  ['#inst "2026-01-01"', '2026-01-01'],
  ['; said before\n #_ [:left #_ :out] 5', 5],
  ['{:__proto__ 1}', JSON.parse('{"__proto__": 1}')],
  ['[java.io.IOException a.b$c/d + - <=]', ['java.io.IOException', 'a.b$c/d', '+', '-', '<=']],
  ['[##Inf ##-Inf ##NaN -1/4 0xff -0]', [Infinity, -Infinity, Number.NaN, -0.25, 255, 0]],
  ['[\\u00e9 \\o101 \\formfeed\\b]', ['é', 'A', '\f', 'b']],
  ['#object[java.lang.Object 0x1f "text"]', ['java.lang.Object', 31, 'text']],
  ['[#<Error a b> #"\\d\\"" #\'a/b]', ['#<Error a b>', '\\d\\"', "#'a/b"]],
  ['#:db{:id 1 :_/a 2 :b/c 3}', { 'db/id': 1, a: 2, 'b/c': 3 }],
  ['^{:line 1} ^:x [1]', [1]],
  ['; comment\r1', 1],
  ['#{10 :b 9 :a}', [9, 10, 'a', 'b']],
  ['[:a "a" a \\a :b]', [':a', 'a', "'a", '\\a', 'b']],
  ['{1 :x "1" :y}', { 1: 'x', '"1"': 'y' }],
])('reads %s', (text, value) => {
  expect(read(text)).toEqual(value);
});

test.each([
  ['#{[1 2] #{:a :b}}', '#{#{:b :a} (1 2)}'],
  ['{{:a 1 :b 2} 3}', '{{:b 2 :a 1} 3}'],
])('reads %s and %s as equal values', (one, other) => {
  expect(read(one)).toEqual(read(other));
});

test.each<[string, string]>([
  ['1x', 'expected an EDN value, got 1x'],
  ['[\r\r\n1/0]', 'Line 3: expected an EDN value, got 1/0'],
  [']', 'expected an EDN value, got ]'],
  ['[1', 'expected a ] for this [, got the end'],
  ['[1\n2}', 'Line 2: expected an EDN value, got }'],
  ['{:a}', 'expected a value for each key of a map, got 1 forms'],
  ['{:a 1 :a 2}', 'expected a map with distinct keys, got :a twice'],
  ['"a', 'expected a closing " for this string, got the end'],
  ['"\\q"', 'expected an escape, got \\q'],
  ['"\\u12"', 'expected four digits after \\u'],
  ['\\nope', 'expected a character, got \\nope'],
  ['##Big', 'expected a tag or a set'],
  ['[\n\n(1', 'Line 3: expected a ) for this (, got the end'],
  ['['.repeat(EDN_DEPTH_MAX + 1), 'expected at most 200 levels'],
  ['#_'.repeat(100_000), 'expected at most 200 levels'],
])('rejects %j with the line number', (text, message) => {
  expect(() => read(text)).toThrow(message);
});
