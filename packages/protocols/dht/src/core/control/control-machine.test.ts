import type { Applying } from '@troupe/state-machine';
import { expect, it } from 'vitest';
import { packVersioned } from '../packing.ts';
import { createRing } from '../ring/ring.ts';
import { type ControlCommand, type ControlResult, controlMachine } from './control-machine.ts';

const ring = createRing({ store: 's', strongPrefixes: ['lock:'] }, ['a', 'b']);
const machine = controlMachine();

function started(state = controlMachine(ring).create()): (command: ControlCommand) => ControlResult {
  return (command) => machine.apply(state, command, {} as Applying);
}

it('accepts commands once the ring is created, and creates it only once', () => {
  const apply = started(machine.restore(machine.snapshot(machine.create())));
  expect(apply({ kind: 'leave', id: 'a' })).toMatchObject({ code: 'TROUPE_DHT_UNAVAILABLE' });
  expect(apply({ kind: 'create', ring })).toEqual({ kind: 'ring', ring });
  expect(apply({ kind: 'create', ring: { ...ring, epoch: 5 } })).toEqual({ kind: 'ring', ring });
  expect(apply({ kind: 'create', ring: createRing({ store: 't' }, ['a']) })).toMatchObject({
    code: 'TROUPE_DHT_WRONG_RING',
  });
});

it('compares and sets by value or by version', () => {
  const apply = started();
  const swap = (expected: Uint8Array | number | null, value: Uint8Array | null): ControlResult =>
    apply({ kind: 'compare-and-set', key: 'lock:a', expected, value });
  expect(swap(null, Uint8Array.of(1))).toEqual({ kind: 'written', version: 1 });
  expect(swap(0, Uint8Array.of(2))).toEqual({ kind: 'mismatch', value: Uint8Array.of(1), version: 1 });
  expect(swap(Uint8Array.of(1), null)).toEqual({ kind: 'written', version: 0 });
  expect(swap(0, Uint8Array.of(1))).toEqual({ kind: 'written', version: 2 });
  expect(swap(1, null)).toMatchObject({ kind: 'mismatch' });
  expect(apply({ kind: 'put', key: 'other', value: '' })).toMatchObject({ code: 'TROUPE_DHT_WRONG_LEVEL' });
});

it('ends a transition only when every member is ready at the latest epoch', () => {
  const apply = started();
  apply({ kind: 'join', store: 's', member: { id: 'c' } });
  for (const id of ['a', 'b']) apply({ kind: 'ready', id, epoch: 2 });
  apply({ kind: 'leave', id: 'a' });
  for (const id of ['a', 'b']) apply({ kind: 'ready', id, epoch: 2 });
  for (const id of ['b', 'c', 'z'])
    expect(apply({ kind: 'ready', id, epoch: 3 })).toMatchObject({ ring: { epoch: 3 } });
  expect(apply({ kind: 'ready', id: 'a', epoch: 3 })).toMatchObject({
    ring: { epoch: 4, next: null, members: [{ id: 'b' }, { id: 'c' }] },
  });
});

it('ignores a rejoin from an incarnation that has been replaced', () => {
  const apply = started();
  const current = apply({ kind: 'rejoin', id: 'a', since: 1, incarnation: 5 });
  expect(current).toMatchObject({ ring: { lost: ['a'], next: [{ incarnation: 5 }, {}] } });
  expect(apply({ kind: 'rejoin', id: 'a', since: 1, incarnation: 3 })).toEqual(current);
});

it('restores a snapshot taken during a transition', () => {
  const state = controlMachine(ring).create();
  const apply = started(state);
  apply({ kind: 'put', key: 'lock:\ud800', value: Uint8Array.of(1) });
  apply({ kind: 'leave', id: 'a' });
  apply({ kind: 'ready', id: 'b', epoch: 2 });
  expect(machine.restore(machine.snapshot(state))).toEqual(state);
});

it.each([0, 15, 16, 5_000, 2 ** 16])('writes a snapshot of %i keys in pages, as one MessagePack array', (count) => {
  const state = controlMachine(ring).create();
  const values = ['text', Uint8Array.of(1), '\ud800'];
  const rows = Array.from({ length: count }, (_, at) => [`lock:${at}`, values[at % 3] as string, at + 1] as const);
  for (const [key, value] of rows) started(state)({ kind: 'put', key, value });
  const whole = packVersioned([ring, [], count, rows]);
  expect(Buffer.compare(machine.snapshot(machine.restore(whole)), whole)).toBe(0);
  expect([...(machine.snapshotInTurns?.(state) ?? [])].length > 0).toBe(count > 16);
});

it('recognizes the first start of a founder, also when it is repeated or follows a snapshot', () => {
  const control = controlMachine();
  const ring = createRing({ store: 's' }, ['a', 'b', 'c']);
  let state = control.create();
  const isFirst = (member?: string, id = 'disk'): boolean => {
    state = control.restore(control.snapshot(state));
    const command = { kind: 'create', ring, ...(member && { start: { member, id } }) } as const;
    return 'isFirstStart' in control.apply(state, command, undefined as never);
  };
  expect([isFirst('a'), isFirst('b'), isFirst('b')]).toEqual([true, true, true]);
  expect([isFirst('b', 'new disk'), isFirst('d')]).toEqual([false, false]);
  // A process of an earlier release may have been c.
  expect([isFirst(), isFirst('c')]).toEqual([false, false]);
});
