import { clonePlain, PLAIN_DEPTH_MAX } from '@troupe/protocol';
import { expect, it } from 'vitest';
import { atOnce, restoreInTurns, snapshotsAround } from '../incremental-snapshots.ts';
import { keyValue } from '../key-value/key-value.ts';
import { changesAfter } from '../key-value/key-value-state.ts';
import { withSessions } from '../sessions/sessions.ts';
import type { Applying } from '../state-machine.ts';
import { bytesBetween, PAGED_BYTES_MIN, pagesIn, rangeOf, type SnapshotBytes, wholeBytes } from './paged-bytes.ts';
import { isPaged, ownSnapshots, sharedForm, snapshotBytes } from './paged-snapshots.ts';

const AT = { index: 1, time: 0 } as Applying;
const machine = keyValue();
const text = (key: number): string => `${key} `.repeat(1_000);
const VALUES = [text, (key: number) => ({ key, text: `é${text(key)}` }), () => new Float64Array(500), String];

function filled() {
  const state = machine.create();
  for (let key = 0; key < 800; key++)
    machine.apply(state, { kind: 'put', key: `${key}`, value: VALUES[key % VALUES.length]?.(key) }, AT);
  return state;
}

const heldBytes = (data: SnapshotBytes): number =>
  pagesIn(data).reduce((sum, page) => sum + ('frame' in page ? page.frame : page).length, 0);
const isSame = (data: SnapshotBytes, bytes: Uint8Array): boolean => Buffer.compare(bytesBetween(data), bytes) === 0;

it('has the bytes of its first step without holding them, whatever is applied later', () => {
  const state = filled();
  const bytes = machine.snapshot(state);
  const steps = snapshotBytes(machine, state);
  steps.next();
  machine.apply(state, { kind: 'delete', key: '96' }, AT);
  const data = atOnce(steps);
  for (let key = 0; key < 800; key++) machine.apply(state, { kind: 'put', key: `${key}`, value: 0 }, AT);
  expect(bytes.length).toBeGreaterThan(4 * PAGED_BYTES_MIN);
  expect(heldBytes(data)).toBeLessThan(1.1 * PAGED_BYTES_MIN);
  expect(isSame(atOnce(wholeBytes(data)), bytes)).toBe(true);
  let end = 0;
  for (const page of pagesIn(data)) {
    end += page.length;
    for (const [from, to] of [
      [end - 1, end],
      [end, end + 1],
      [end + 1, end + 150_000],
    ] as const) {
      expect(isSame(bytesBetween(data, from, to), bytes.subarray(from, to))).toBe(true);
      expect(isSame(rangeOf(data, from, to), bytes.subarray(from, to))).toBe(true);
    }
  }
});

it('keeps its bytes in a copy, also with deep values and objects without a prototype', () => {
  const state = filled();
  let deep: unknown = text(1);
  for (let depth = 2; depth < PLAIN_DEPTH_MAX; depth++) deep = [deep];
  for (const [key, value] of Object.entries({ deep, dictionary: Object.assign(Object.create(null), { a: text(1) }) }))
    expect(machine.apply(state, { kind: 'put', key, value }, AT).kind).toBe('put');
  expect(isSame(clonePlain(atOnce(snapshotBytes(machine, state))), machine.snapshot(state))).toBe(true);
});

it('replaces restored bytes, unless the machine has dropped a part of them', () => {
  const bytes = machine.snapshot(filled());
  expect(isSame(atOnce(sharedForm(machine, machine.restore(bytes), bytes)) as SnapshotBytes, bytes)).toBe(true);
  const shorter = keyValue({ changesMax: 1 });
  expect(atOnce(sharedForm(shorter, shorter.restore(bytes), bytes))).toBeUndefined();
});

it('shares nothing with a derived machine, which may mutate values or have its own format', () => {
  const mutating: typeof machine = { ...machine, apply: (...all) => machine.apply(...all) };
  expect(atOnce(snapshotBytes(mutating, filled())) instanceof Uint8Array).toBe(true);
  const own = ownSnapshots({ ...machine, snapshot: () => Uint8Array.of(7) });
  expect(atOnce(snapshotBytes(own, machine.create()))).toEqual(Uint8Array.of(7));
});

it('copies all values on request', () => {
  const data = atOnce(snapshotBytes(machine, filled(), false));
  expect(heldBytes(data)).toBe(data.length);
});

it.each(['apply', 'query'])('shares nothing once %s is replaced, in a wrapper too', (name) => {
  const wrapper = withSessions(machine);
  expect([isPaged(machine), isPaged(wrapper)]).toEqual([true, true]);
  expect([isPaged({ ...machine, [name]: String }), isPaged({ ...wrapper, [name]: String })]).toEqual([false, false]);
});

it('uses a user’s incremental methods in place of the others only inside an intact wrapper', () => {
  const inner = {
    snapshot: () => Uint8Array.of(7),
    restore: (data: Uint8Array) => data,
    *snapshotInTurns(state: Uint8Array) {
      yield;
      return [state];
    },
    *restoreInTurns(data: Uint8Array) {
      yield;
      return data;
    },
  };
  const wrapper = snapshotsAround(
    inner,
    'wrapper 1',
    (state: Uint8Array) => [[], state] as const,
    (_, state) => state,
  );
  for (const each of [inner, { ...wrapper, snapshot: inner.snapshot }])
    expect(atOnce(snapshotBytes(ownSnapshots<Uint8Array>(each), Uint8Array.of(1)))).toEqual(Uint8Array.of(7));
  const own = ownSnapshots(wrapper);
  expect(own.snapshotInTurns?.(Uint8Array.of(1)).next().done).toBe(false);
  const bytes = own.snapshot(Uint8Array.of(1));
  atOnce(restoreInTurns(own, bytes)).fill(2);
  expect(bytes).toEqual(wrapper.snapshot(Uint8Array.of(1)));
});

it('restores one copy of a value that is both current and in the history', () => {
  const state = machine.create();
  for (const value of [[1], [2]]) machine.apply(state, { kind: 'put', key: 'a', value }, AT);
  const copy = machine.restore(machine.snapshot(state));
  const values = Array.from(changesAfter(copy, 0), (change) => change.kind === 'put' && change.value);
  expect(values).toEqual([[1], [2]]);
  expect(values[1]).toBe(copy.entries.get('a')?.value);
});
