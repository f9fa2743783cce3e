import { expect, it } from 'vitest';
import { type PnCounter, pnCounter } from './crdt.ts';
import { CrdtWriters } from './crdt-writers.ts';
import { encodeValue } from './values.ts';

/** Returns a session's update, which gets the states that were read and returns the writer's id and the new state. */
function session() {
  let ids = 0;
  const writers = new CrdtWriters(() => `w${ids++}`);
  return (read: PnCounter[], change = (old: PnCounter | undefined, id: string) => pnCounter.add(old, id, 1)) => {
    const values = read.map(encodeValue);
    const writer = writers.writerFor('key', values, pnCounter.merge);
    const state = change(read.length === 0 ? undefined : read.reduce(pnCounter.merge), writer);
    writers.record('key', writer, values, encodeValue(state), pnCounter.merge);
    return { writer, state };
  };
}

it('keeps an id while the state includes the last update, also among changes of other writers', () => {
  const update = session();
  const second = update([update([]).state]);
  const third = update([pnCounter.add(second.state, 'other', 5), pnCounter.add(undefined, 'sibling', 1)]);
  expect([second.writer, third.writer]).toEqual(['w0', 'w0']);
});

it.each([
  ['the key was deleted', () => []],
  ['another writer has created the key again', () => [pnCounter.add(undefined, 'other', 1)]],
  ['only an older state has survived', (first: PnCounter) => [first]],
])('takes a new id if %s', (_, read) => {
  const update = session();
  const { state } = update([]);
  update([state]);
  expect(update(read(state)).writer).toBe('w1');
});

it('takes a new id after an update that reset the state', () => {
  const update = session();
  const reset = update([update([]).state], () => ({ increments: new Map(), decrements: new Map() }));
  expect(update([reset.state]).writer).toBe('w1');
});

it('takes a new id if the state lacks an update that changed only a Temporal value', () => {
  type Latest = { readonly at: Temporal.Instant };
  const merge = (a: Latest, b: Latest) => (Temporal.Instant.compare(a.at, b.at) < 0 ? b : a);
  const at = (time: number) => encodeValue({ at: Temporal.Instant.fromEpochMilliseconds(time) });
  const writers = new CrdtWriters(() => 'new');
  writers.record('key', 'old', [], at(2), merge);
  expect([1, 3].map((time) => writers.writerFor('key', [at(time)], merge))).toEqual(['new', 'old']);
});
