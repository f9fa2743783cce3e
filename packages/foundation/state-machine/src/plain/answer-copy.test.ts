import { describe, expect, it } from 'vitest';
import { answerCopy } from './answer-copy.ts';

describe('the copy of an answer', () => {
  it.each<[string, object]>([
    ['a record', JSON.parse('{ "__proto__": { "a": null } }')],
    ['a record without a prototype', Object.groupBy(['a'], (key) => key)],
    ['a list with holes', Object.assign(new Array(3), { 1: {} })],
    ['a pattern', Object.assign(/a/g, { lastIndex: 1 })],
    ['a buffer', Uint8Array.of(1, 2).buffer],
    ['a Buffer', Buffer.from('ab')],
    ['a view', new DataView(Uint8Array.of(1, 2, 3).buffer, 1, 1)],
    ['an error', Object.assign(new TypeError('wrong'), { code: 'WRONG' })],
  ])('is a new object of the same type and content: %s', (_, answer) => {
    const copy = answerCopy(answer);
    expect(copy).not.toBe(answer);
    expect(copy).toEqual(answer);
    expect(Object.getPrototypeOf(copy)).toBe(Object.getPrototypeOf(answer));
    if (ArrayBuffer.isView(answer)) expect((copy as ArrayBufferView).buffer).not.toBe(answer.buffer);
  });

  it('preserves shared objects and cycles', () => {
    const list: unknown[] = [];
    list.push(list, list);
    const copy = answerCopy(list) as unknown[];
    expect(copy).not.toBe(list);
    expect(copy.map((item) => item === copy)).toEqual([true, true]);
  });

  it('leaves values that are not data, or that throw when read, to the sender', () => {
    const instance = new (class Index extends Map {})();
    expect((answerCopy([instance]) as unknown[])[0]).toBe(instance);
    const broken = {
      get part(): never {
        throw new Error('none');
      },
    };
    expect(answerCopy(broken) === broken).toBe(true);
  });
});
