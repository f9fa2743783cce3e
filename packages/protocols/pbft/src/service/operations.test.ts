import { plainToBytes } from '@troupe/state-machine';
import { expect, it } from 'vitest';
import { decodeResults, encodeResults, Failure } from './operations.ts';

const VALUES = [Number.NaN, undefined, ['text', true], { text: 'x'.repeat(500) }, new Uint8Array(200)];

it('encodes results as earlier releases do, because replicas compare the bytes', () => {
  const bytes = encodeResults([7, ...VALUES, new Error('failed'), () => 0, -1.5], (value) => {
    if (value instanceof Error) throw value;
    return value;
  });
  const failures = ['failed', 'the result is not plain data'];
  const stored = [7, ...VALUES.map(plainToBytes), ...failures.map((message) => [message, false]), -1.5];
  expect([...bytes]).toEqual([4, ...plainToBytes(stored)]);
  expect(decodeResults(bytes)).toEqual([7, ...VALUES, ...failures.map((message) => new Failure(message)), -1.5]);
});

it('keeps the results of an operation while the next one is encoded', () => {
  const first = encodeResults(['a'], (value) => value);
  encodeResults(['b'], (value) => value);
  expect(decodeResults(first)).toEqual(['a']);
});
