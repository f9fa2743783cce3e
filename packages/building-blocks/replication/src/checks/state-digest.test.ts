import { serialize } from 'node:v8';
import { type Applying, atOnce, keyValue, plainToBytes } from '@troupe/state-machine';
import { expect, test } from 'vitest';
import type { AnyMachine } from './check-messages.ts';
import { digestOf, hashOf } from './state-digest.ts';

type Table = Map<string, unknown>;
const digest = (snapshot: (state: Table) => Uint8Array, state: object) =>
  atOnce(digestOf({ snapshot } as AnyMachine, new Map(Object.entries(state))));

test.each<[string, (state: Table) => Uint8Array]>([
  ['plain data', plainToBytes],
  ['JSON', (state) => Buffer.from(JSON.stringify([...state]))],
  ['V8', serialize],
])('a snapshot of %s is compared by value', (_name, snapshot) => {
  const shared = { x: 1, y: 2 };
  const own = digest(snapshot, { a: shared, b: shared, c: 3 });
  expect(digest(snapshot, { c: 3, b: { y: 2, x: 1 }, a: shared })).toEqual(own);
  expect(digest(snapshot, { a: shared, b: 3, c: shared }).values).not.toBe(own.values);
});

test('a snapshot of an unknown format is compared without regard to order', () => {
  const snapshot = (state: Table): Uint8Array => Buffer.from([...state].join(';'));
  expect(digest(snapshot, { a: 1, b: 2 })).toEqual(digest(snapshot, { b: 2, a: 1 }));
  expect(digest(snapshot, { a: 1, b: 2 })).not.toEqual(digest(snapshot, { a: 1, b: 3 }));
});

test('similar values have different hashes', () => {
  const values = [0, 1, '1', 0.5, 2 ** 32, null, undefined, '', [], [0], [1, 2], [2, 1], { a: 1 }, Uint8Array.of(1)];
  expect(new Set(values.map(hashOf)).size).toBe(values.length);
});

test.each<[string, (n: number) => unknown]>([
  ['RegExp', (n) => new RegExp(`${n}`)],
  ['DataView', (n) => new DataView(Uint8Array.of(n).buffer)],
  ['Error', (n) => new Error(`${n}`)],
  ['boxed number', Object],
])('the contents of a %s are compared', (_name, make) => {
  expect(hashOf(make(1))).toBe(hashOf(make(1)));
  expect(hashOf(make(1))).not.toBe(hashOf(make(2)));
});

test('the digest of a key-value store takes many steps, and is not changed by later commands or by a restore', () => {
  const machine = keyValue();
  const state = machine.create();
  const at = { index: 1, time: 0 } as Applying;
  for (let n = 0; n < 500; n++) machine.apply(state, { kind: 'put', key: `${n}`, value: [Buffer.of(n), -0, NaN] }, at);
  const expected = atOnce(digestOf(machine, keyValue({ changesMax: 2 }).restore(machine.snapshot(state))));
  const work = digestOf(machine, state);
  for (let n = 0; n < 20; n++) {
    expect(work.next().done).toBe(false);
    machine.apply(state, { kind: n % 2 ? 'put' : 'delete', key: `${99 - n}`, value: n }, at);
  }
  expect(atOnce(work)).toEqual(expected);
  expect(atOnce(digestOf(machine, state))).not.toEqual(expected);
  expect(state.copies).toEqual([]);
});
