import { atOnce, plainFromBytes, plainToBytes } from '@troupe/state-machine';
import { expect, it } from 'vitest';
import { choose, type Snapshots } from './fallback.ts';
import { hashOf } from './state-digest.ts';

class Account {
  readonly #balance: number;
  constructor(balance: number) {
    this.#balance = balance;
  }
  toJSON(): number {
    return this.#balance;
  }
}

const snapshots: Snapshots<object> = {
  userState: (state) => state,
  *snapshot(state) {
    return plainToBytes(JSON.parse(JSON.stringify(state)));
  },
  *restore(data) {
    return plainFromBytes(data) as object;
  },
};

it.each([
  ['a corrected snapshot', { total: 3, notes: [1] }, { total: 3, notes: [1] }, 'equal'],
  ['an edited apply', { total: 3, notes: [1] }, { total: 2, notes: [1] }, 'snapshot'],
  ['a new field', { total: 3, notes: [1] }, { total: 3, notes: [1], bonus: 5 }, 'snapshot'],
  ['other private fields', { total: new Account(3), notes: [1] }, { total: new Account(2), notes: [1] }, 'snapshot'],
])('chooses after a stop of release 0.6 with %s', (_, atStop, replayed, kind) => {
  const fallback = { position: 1, detail: '', data: plainToBytes({ total: 3 }), hash: hashOf(atStop) };
  expect(atOnce(choose(fallback, snapshots, replayed)).kind).toBe(kind);
});
