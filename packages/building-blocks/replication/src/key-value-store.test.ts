import { type KeyValueCommand, type KeyValueQuery, keyValue } from '@troupe/state-machine';
import { expect, it } from 'vitest';
import type { ClientErrors } from './client/client-errors.ts';
import { pollAnswers } from './follow.ts';
import { type KeyValueReplicas, KeyValueStore } from './key-value-store.ts';

const machine = keyValue();
const errors = {
  create: (kind: string, message: string) => new Error(`${kind}: ${message}`),
} as unknown as ClientErrors;

function answerAt(revision: number, query: KeyValueQuery, first = 1) {
  const state = machine.create();
  for (let index = 1; index <= revision; index++) {
    const command: KeyValueCommand = { kind: 'put', key: 'key', value: index === 1 ? first : index };
    machine.apply(state, command, { index, time: 0 } as never);
  }
  return machine.query(state, query);
}

/** Watches members that are at revisions 3, 1 and 4 in turn. A linearizable read finds `latest`, or fails. The last member has `first` as its first value. */
async function watched(latest: number | 'unavailable', first = 1): Promise<number[]> {
  const handle = {
    scheduler: { after: () => () => {} },
    propose() {},
    read: async (query: KeyValueQuery) =>
      latest === 'unavailable' ? Promise.reject(new Error(latest)) : answerAt(latest, query),
    async *follow(query: () => KeyValueQuery) {
      for (const revision of [3, 1, 4]) yield answerAt(revision, query(), revision === 4 ? first : 1);
    },
  } as unknown as KeyValueReplicas<object>;
  const revisions: number[] = [];
  for await (const { revision } of new KeyValueStore(handle, errors, {}).watch({ after: 0 })) revisions.push(revision);
  return revisions;
}

it('ends a watch when the store returns to an earlier revision', async () => {
  await expect(watched(1)).rejects.toThrow('compacted: Cannot watch from revision 3: the store is only at 1.');
});

it('ends a polling watch on a replaced store that is idle, although the first check has failed', async () => {
  let [polls, checks] = [0, 0];
  const host = { sleep: async () => expect(++polls).toBeLessThan(5) };
  const handle = {
    scheduler: { after: () => () => {} },
    propose() {},
    read: async (query: KeyValueQuery) =>
      ++checks === 2 ? Promise.reject(new Error('no leader')) : answerAt(checks === 1 ? 3 : 1, query),
    follow: (query: () => KeyValueQuery, options: object) =>
      pollAnswers(host, 1, async () => answerAt(1, query()), options),
  } as unknown as KeyValueReplicas<object>;
  await expect(new KeyValueStore(handle, errors, {}).watch().next()).rejects.toThrow('the store is only at 1.');
});

it('ends a watch when a store with other changes has passed its revision', async () => {
  await expect(watched(3, -1)).rejects.toThrow('compacted: Cannot watch from revision 3: the store has other changes');
});

it.each([3, 'unavailable'] as const)('continues a watch past a member that lags (latest: %s)', async (latest) => {
  expect(await watched(latest)).toEqual([1, 2, 3, 4]);
});

it.each([-1, 0, Number.NaN, Number.POSITIVE_INFINITY])(
  'rejects a lease of %d ms without proposing it',
  async (time) => {
    const handle = {
      tickMilliseconds: 10,
      scheduler: { after: () => () => {} },
      read() {},
      propose: () => expect.unreachable(),
    };
    const store = new KeyValueStore(handle as unknown as KeyValueReplicas<object>, errors, {});
    await expect(store.grantLease(time)).rejects.toThrow(`a positive number of milliseconds, got ${time}.`);
  },
);
