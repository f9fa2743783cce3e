import { expect, it } from 'vitest';
import { applyOf } from '../machine-hooks.ts';
import { plainFromBytes } from '../plain/plain-bytes.ts';
import { keyValue } from './key-value.ts';
import type { KeyValueLimits } from './key-value-state.ts';

function open(limits: Partial<KeyValueLimits> = {}) {
  const machine = keyValue(limits);
  let state = machine.create();
  const apply = (command: object) => applyOf(machine)(state, command as never, { index: 1, time: 0 } as never);
  return {
    apply,
    transact: (lists: object) => apply({ kind: 'transaction', conditions: [], success: [], failure: [], ...lists }),
    query: (query: object) => machine.query(state, query as never),
    snapshot: () => machine.snapshot(state),
    reopen: () => void (state = machine.restore(machine.snapshot(state))),
  };
}

const put = (key: string, value: unknown = 0) => ({ kind: 'put', key, value });
const get = (key: string) => ({ kind: 'get', key });
const remove = (key: string) => ({ kind: 'delete', key });
const keys = (length: number) => Array.from({ length }, (_, at) => `k${String(at).padStart(4, '0')}`);

it.each([
  [{ key: 'a', revision: 1 }, true],
  [{ key: 'a', revision: 0 }, false],
  [{ key: 'a', revision: 1, operator: '!=' }, false],
  [{ key: 'a', revision: 0, operator: '>' }, true],
  [{ key: 'a', revision: 1, operator: '>' }, false],
  [{ key: 'a', revision: 2, operator: '<' }, true],
  [{ key: 'a', revision: 1, operator: '<' }, false],
  [{ key: 'a', value: { y: 2, x: 1 } }, true],
  [{ key: 'a', value: { x: 1 } }, false],
  [{ key: 'a', value: { x: 1 }, operator: '!=' }, true],
  [{ key: 'absent', revision: 0 }, true],
  [{ key: 'absent', value: undefined }, false],
  [{ key: 'absent', value: 1, operator: '!=' }, false],
])('the condition %j is %s', (condition, succeeded) => {
  const store = open();
  store.apply(put('a', { x: 1, y: 2 }));
  const conditions = [{ key: 'other', revision: 0 }, condition];
  expect(store.transact({ conditions, success: [put('yes')], failure: [put('no')] })).toMatchObject({ succeeded });
  expect(store.query(get(succeeded ? 'no' : 'yes'))).toMatchObject({ entry: null, revision: 2 });
});

it('each operation sees those before it', () => {
  const store = open();
  store.apply(put('a', 'old'));
  store.apply({ kind: 'grant-lease', ticks: 5 });
  const success = [get('a'), remove('a'), get('a'), { ...put('b'), lease: 1 }, get('b'), remove('absent')];
  expect(store.transact({ success })).toEqual({
    kind: 'transacted',
    succeeded: true,
    revision: 3,
    results: [
      { key: 'a', value: 'old', revision: 1, lease: null },
      2,
      null,
      3,
      { key: 'b', value: 0, revision: 3, lease: 1 },
      null,
    ],
  });
});

it.each([
  ['value-too-large', { success: [put('a'), put('b', 'x'.repeat(2_000))] }],
  ['value-too-large', { success: [put('a')], failure: [put('b', 'x'.repeat(2_000))] }],
  ['key-too-long', { success: [put('a'), put('b'.repeat(2_000))] }],
  ['store-full', { success: keys(3).map((key) => put(key, 'x'.repeat(900))) }],
  ['unknown-lease', { success: [put('a'), { ...put('b'), lease: 7 }] }],
  ['transaction-too-large', { success: keys(129).map(remove) }],
  ['transaction-too-large', { conditions: keys(129).map((key) => ({ key, revision: 0 })) }],
  ['malformed-command', { success: [put('a'), remove('a')] }],
  ['malformed-command', { success: [put('a'), { ...put('b'), leese: 1 }] }],
  ['malformed-command', { success: [put('a'), null] }],
  ['malformed-command', { success: [put('a'), { kind: 'constructor', key: 'b' }] }],
  ['malformed-command', { success: put('a') }],
  ['malformed-command', { conditions: [null] }],
  ['malformed-command', { conditions: [{ key: 'a' }] }],
  ['malformed-command', { conditions: [{ key: 'a', revision: undefined }] }],
  ['malformed-command', { conditions: [{ key: 'a', revision: 0, value: 1 }] }],
  ['malformed-command', { conditions: [{ key: 'a', value: 1, operator: '<' }] }],
])('a transaction that is rejected as %s changes nothing (%#)', (reason, lists) => {
  const store = open({ valueBytesMax: 1_000, storeBytesMax: 2_500 });
  const before = store.snapshot();
  expect(store.transact(lists)).toMatchObject({ kind: 'refused', reason });
  expect(store.snapshot()).toEqual(before);
});

it('a full store takes a transaction that deletes as much as it puts', () => {
  const store = open({ storeBytesMax: 1_000 });
  store.apply(put('a', 'x'.repeat(900)));
  expect(store.transact({ success: [put('b', 'x'.repeat(900)), remove('a')] })).toMatchObject({ results: [2, 3] });
});

it('a transaction reads and writes at most 4 MiB', () => {
  const store = open();
  const large = put('a', new Uint8Array(1_000_000));
  expect(store.transact({ success: [large, ...Array(4).fill(get('a'))] })).toMatchObject({
    reason: 'transaction-too-large',
  });
  expect(store.transact({ success: [large, ...Array(3).fill(get('a'))] })).toMatchObject({ revision: 1 });
});

it('a range is deleted in steps of 1,000 keys', () => {
  const store = open();
  for (const key of ['a', ...keys(2_000), 'z']) store.apply(put(key));
  const step = (from: unknown) => store.apply({ kind: 'delete-range', from, to: 'z' });
  expect(step('k')).toEqual({ kind: 'range-deleted', count: 1_000, next: 'k1000' });
  expect(step('k1000')).toEqual({ kind: 'range-deleted', count: 1_000, next: null });
  expect(step(undefined)).toMatchObject({ reason: 'malformed-command' });
  expect(store.query({ kind: 'range', from: '' })).toMatchObject({ entries: [{ key: 'a' }, { key: 'z' }] });
});

it('a page of batched changes ends with a whole transaction, also after a restore', () => {
  const store = open({ answerMax: 2 });
  store.apply(put('a'));
  store.transact({ success: [put('a'), put('other'), put('b'), put('c')] });
  store.transact({ success: [put('a'), put('b')] });
  store.reopen();
  const page = (after: number, more: object) => store.query({ kind: 'changes', after, to: 'd', ...more });
  expect(page(0, { isBatched: true })).toMatchObject({ after: 5, joined: [4, 5] });
  expect(page(5, { isBatched: true })).toMatchObject({ after: 7, joined: [7] });
  expect(page(1, {})).toStrictEqual({
    kind: 'changes',
    after: 4,
    changes: [
      { ...put('a'), revision: 2 },
      { ...put('b'), revision: 4 },
    ],
  });
});

it('a snapshot keeps its format until the first transaction, and then lists only the batches in the history', () => {
  const store = open({ changesMax: 3 });
  const stored = () => plainFromBytes(store.snapshot()) as unknown[];
  store.apply(put('a'));
  expect([stored()[0], stored().length]).toEqual(['key-value 2', 5]);
  for (let count = 0; count < 3; count++) store.transact({ success: [put('a'), put('b')] });
  store.apply(put('a'));
  expect([stored()[0], stored()[5]]).toEqual(['key-value 3', [[6, 7]]]);
  const before = store.snapshot();
  store.reopen();
  expect(store.snapshot()).toEqual(before);
});

it.each([
  { kind: 'transaction', conditions: [], success: [put('a', 'changed')], failure: [] },
  { kind: 'delete-range', from: '' },
])('a machine with its own apply rejects a $kind, as in release 0.5', (command) => {
  const inner = keyValue();
  const at = { index: 1, time: 0 } as never;
  const state = inner.create();
  inner.apply(state, { kind: 'put', key: 'a', value: 0 }, at);
  const wrapper: typeof inner = { ...inner, apply: (...call) => inner.apply(...call) };
  expect(applyOf(wrapper)(state, command as never, at)).toMatchObject({ reason: 'malformed-command' });
  expect(state.revision).toBe(1);
  const copy: typeof inner = { ...inner, version: 'next' };
  applyOf(copy)(state, command as never, at);
  expect(state.revision).toBe(2);
});
