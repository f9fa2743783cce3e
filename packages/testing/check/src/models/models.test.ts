import { expect, test } from 'vitest';
import type { Call } from '../history/history.ts';
import { keyValue } from './key-value.ts';
import { lock } from './lock.ts';
import { ILLEGAL, type Model } from './model.ts';
import { queue } from './queue.ts';
import { casRegister } from './register.ts';

type Step = readonly [f: string, value: unknown, output?: unknown];

/** Applies steps until one is illegal. Returns the number of legal steps. */
function legal<S>(model: Model<S, Call, unknown>, steps: readonly Step[]): number {
  let state = model.init();
  for (const [count, [f, value, output]] of steps.entries()) {
    const next = model.step(state, { f, key: 'k', value }, output);
    if (next === ILLEGAL) return count;
    state = next;
  }
  return steps.length;
}

test('compares values structurally', () => {
  expect(
    legal(casRegister(), [
      ['write', { a: [1] }, null],
      ['read', null, { a: [1] }],
      ['read', null, { a: [2] }],
    ]),
  ).toBe(2);
  expect(
    legal(casRegister({ initial: 0 }), [
      ['cas', [0, [1]], true],
      ['cas', [[1], 2], true],
      ['read', null, 2],
    ]),
  ).toBe(3);
});

test.each([
  [new Map([[1, 1]]), new Map([[1, 2]])],
  [new Set([1]), new Set([2])],
  [Uint8Array.of(1).buffer, Uint8Array.of(2).buffer],
  [Uint8Array.of(1), Uint16Array.of(1)],
  [new Map(), {}],
])('%o is not %o', (written, other) => {
  const steps = (output: unknown): Step[] => [
    ['write', written, null],
    ['read', null, output],
  ];
  expect(legal(casRegister(), steps(structuredClone(written)))).toBe(2);
  expect(legal(casRegister(), steps(other))).toBe(1);
});

test('treats -0 as 0, as JSON does', () => {
  expect(
    legal(casRegister(), [
      ['write', -0, null],
      ['read', null, 0],
      ['cas', [0, [-0]], true],
      ['read', null, [0]],
    ]),
  ).toBe(4);
  expect(legal(keyValue({ initial: Number.NaN }), [['get', null, Number.NaN]])).toBe(1);
});

test('a failed cas is legal only if the value differed', () => {
  expect(
    legal(casRegister({ initial: 0 }), [
      ['cas', [1, 2], false],
      ['cas', [0, 2], false],
    ]),
  ).toBe(1);
  expect(
    legal(casRegister({ initial: 0 }), [
      ['cas', [0, 2], null],
      ['cas', [0, 2], true],
    ]),
  ).toBe(1);
});

test('a deleted key reads like a key that was never set', () => {
  const steps: Step[] = [
    ['get', null, ''],
    ['append', 'a', null],
    ['append', 'b', null],
    ['get', null, 'ab'],
    ['delete', null, true],
    ['get', null, ''],
  ];
  expect(legal(keyValue({ initial: '' }), steps)).toBe(6);
  expect(
    legal(keyValue(), [
      ['append', 'a', null],
      ['get', null, 'a'],
      ['cas', ['a', 'b'], true],
      ['cas', ['a', 'c'], false],
      ['get', null, 'b'],
    ]),
  ).toBe(5);
});

test('a queue returns values in FIFO order, and null when it is empty', () => {
  expect(
    legal(queue(), [
      ['enqueue', 1, null],
      ['enqueue', 2, null],
      ['dequeue', null, 1],
      ['dequeue', null, 2],
      ['dequeue', null, null],
    ]),
  ).toBe(5);
  expect(
    legal(queue(), [
      ['enqueue', 1, null],
      ['dequeue', null, null],
    ]),
  ).toBe(1);
  expect(
    legal(queue({ capacity: 1 }), [
      ['enqueue', 1, true],
      ['enqueue', 2, false],
      ['enqueue', 2, true],
    ]),
  ).toBe(2);
});

test('a token that is not greater than the last one is illegal', () => {
  expect(
    legal(lock(), [
      ['acquire', null, 33],
      ['release', 33, true],
      ['acquire', null, 34],
    ]),
  ).toBe(3);
  expect(
    legal(lock(), [
      ['acquire', null, 33],
      ['release', 33, true],
      ['acquire', null, 33],
    ]),
  ).toBe(2);
});

test('acquire fails on a held lock and succeeds on a free one', () => {
  expect(
    legal(lock(), [
      ['acquire', null, 1],
      ['acquire', null, false],
      ['acquire', null, 2],
    ]),
  ).toBe(2);
  expect(legal(lock(), [['acquire', null, false]])).toBe(0);
  expect(
    legal(lock(), [
      ['acquire', null, null],
      ['acquire', null, null],
    ]),
  ).toBe(1);
});

test('a late release does not free the lock of another holder', () => {
  const expired: Step[] = [
    ['acquire', null, 1],
    ['expire', 1],
    ['acquire', null, 2],
  ];
  expect(legal(lock(), [...expired, ['release', 1, false], ['acquire', null, false]])).toBe(5);
  expect(legal(lock(), [...expired, ['release', 1, true]])).toBe(3);
});

test('the guarded resource rejects a token lower than one it has seen', () => {
  expect(
    legal(lock(), [
      ['use', 1, true],
      ['use', 2, true],
      ['use', 2, true],
      ['use', 1, false],
    ]),
  ).toBe(4);
  expect(
    legal(lock(), [
      ['use', 2, true],
      ['use', 1, true],
    ]),
  ).toBe(1);
});

test('a grant with an unknown token still raises later tokens', () => {
  const unseen: Step[] = [
    ['acquire', null, 5],
    ['release', 5, true],
    ['acquire', null],
    ['release', null],
  ];
  expect(legal(lock(), [...unseen, ['acquire', null, 7]])).toBe(5);
  expect(legal(lock(), [...unseen, ['acquire', null, 6]])).toBe(4);
});

test.each<[Model<any, Call, unknown>, Call, unknown, string]>([
  [casRegister(), { f: 'cas', value: 3 }, true, 'a cas to have [from, to] for its value'],
  [
    casRegister(),
    { f: 'cas', value: [1, 2] },
    'timeout',
    'the output of a cas to be true, false, null or its [from, to]',
  ],
  [
    keyValue(),
    { f: 'cas', key: 'k', value: [1, 2] },
    'timeout',
    'the output of a cas to be true, false, null or its [from, to]',
  ],
  [keyValue(), { f: 'get' }, 'x', 'a key for get'],
  [keyValue(), { f: 'append', key: 'k', value: 3 }, null, 'an append to have a string for its value'],
  [keyValue(), { f: 'read', key: 'k' }, null, 'f to be one of get, put, append, delete, cas'],
  [queue(), { f: 'enqueue', value: null }, null, 'an enqueue to have a value other than null'],
  [queue(), { f: 'push', value: 1 }, null, 'f to be enqueue or dequeue'],
  [lock(), { f: 'acquire' }, 'ok', 'acquire to return an integer token, null or false'],
  [lock(), { f: 'use' }, true, 'use to have an integer token'],
  [lock(), { f: 'lock' }, 1, 'f to be one of acquire, release, expire, use'],
])('$name rejects an unsupported operation: %j', (model, input, output, expected) => {
  expect(model.expects?.(input, output)).toBe(expected);
});
