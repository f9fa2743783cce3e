import { runInNewContext, runInThisContext } from 'node:vm';
import { describe, expect, test } from 'vitest';
import { WALKS_BEFORE_CODE } from '../encode/tree-code.ts';
import { IN_PROCESS, PORTABLE } from '../testing/paths.fixture.ts';
import { move } from './marks.ts';

const hide = <T extends object>(value: T, key: PropertyKey = 'hidden'): T =>
  Object.defineProperty(value, key, { value: () => {} });

const BUILT_INS = [
  '({ a: { b: [1, { c: 2 }] } })',
  '({})',
  '[1, , 3]',
  '[[1], [2]]',
  'new Map([[{ a: 1 }, new Set([2])]])',
  'new Date(5)',
  '/a/g',
  'new ArrayBuffer(3)',
  'new Float32Array(100).fill(2)',
  'new DataView(new ArrayBuffer(3))',
];

describe.each([...IN_PROCESS, ...PORTABLE])('in %s', (_, send) => {
  test.each([...BUILT_INS, 'new TypeError("a")'])('%s of another context arrives in this one', (source) => {
    const [received, expected] = [send(runInNewContext(source)), runInThisContext(source)];
    expect(received).toStrictEqual(expected);
    expect(Object.getPrototypeOf(received)).toBe(Object.getPrototypeOf(expected));
  });

  test('a cycle through an array of another context is kept', () => {
    const received = send(runInNewContext('const a = [1, , 2]; a.push({ a }); a'));
    expect(received[3].a).toBe(received);
  });

  test.each(BUILT_INS)('%s arrives without its non-enumerable properties', (source) => {
    const [received, expected] = [send(hide(hide(runInThisContext(source)), Symbol())), runInThisContext(source)];
    expect(received).toStrictEqual(expected);
    expect(Reflect.ownKeys(received)).toEqual(Reflect.ownKeys(expected));
  });

  test('generated code does not send a field that is hidden in one object', () => {
    for (let n = 0; n < 2 * WALKS_BEFORE_CODE; n++) send({ id: n, key: 'a' });
    expect(send(Object.defineProperty({ id: 1, key: 'a' }, 'key', { enumerable: false }))).toStrictEqual({ id: 1 });
  });

  test('a URL arrives as a separate URL', () => {
    const url = new URL('https://example.com/a?b=1#c');
    const [first, second] = send([url, url]);
    expect(first).toStrictEqual(url);
    expect(first).not.toBe(url);
    expect(second).toBe(first);
  });
});

test.each(IN_PROCESS)('shared memory stays shared in %s', (_, send) => {
  const memory = new SharedArrayBuffer(16);
  const received = send({
    words: new Int32Array(memory, 4, 2),
    bytes: Buffer.from(memory, 4, 3),
    memory,
    moved: move(new ArrayBuffer(2)),
  });
  new Uint8Array(memory).fill(1, 4, 8);
  expect([...received.words]).toEqual([0x01010101, 0]);
  expect(received.bytes.toString('hex')).toBe('010101');
  expect(received.words.buffer).toBe(received.memory);
  expect(received.moved.byteLength).toBe(2);
});

test.each(PORTABLE)('shared memory is rejected in %s, and left out of an error', (_, send) => {
  const memory = new SharedArrayBuffer(4);
  for (const part of [
    memory,
    new Int32Array(memory),
    Buffer.from(memory),
    runInNewContext('new SharedArrayBuffer(4)'),
  ]) {
    expect(() => send({ part })).toThrow(/value\.part, got a SharedArrayBuffer/);
    expect(Object.keys(send(Object.assign(new Error(), { part })))).toEqual(['unsent']);
  }
});
