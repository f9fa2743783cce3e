import { runInNewContext, runInThisContext } from 'node:vm';
import { expect, test } from 'vitest';
import { plainToBytes } from './plain-bytes.ts';
import { isSamePlain, plainCopy, plainSize } from './plain-data.ts';

test('data of another vm context has the same copy, size and bytes as data of this one', () => {
  const source =
    '({ list: [{ a: 1 }], map: new Map([[1, new Set([2])]]), view: new Int16Array(2), buffer: new ArrayBuffer(2) })';
  const [foreign, local] = [runInNewContext(source), runInThisContext(source)];
  expect(plainCopy(foreign)).toStrictEqual({ copy: local });
  expect(plainSize(foreign)).toBe(plainSize(local));
  expect(plainToBytes(foreign)).toEqual(plainToBytes(local));
  expect(isSamePlain(foreign, local)).toBe(true);
});
