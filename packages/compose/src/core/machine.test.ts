import { AFTER_CHECKPOINT } from '@troupe/state-machine/internal';
import { expect, it } from 'vitest';
import { machineOf } from './machine.ts';

const machineWith = (init: () => unknown, on = {}) => machineOf({ init, on, reads: {} }, '1');

it('restores dates, and an object that the state holds several times', () => {
  const account = { opened: new Date(5), key: Uint8Array.of(1), tags: Object.create(null) };
  const state = { list: [account], set: new Set([account]), map: new Map([[account, account.opened]]), last: [7] };
  const machine = machineWith(() => state);
  const restored = machine.restore(machine.snapshot(machine.create())).data as typeof state;
  expect(restored).toStrictEqual(state);
  const first = restored.list[0] as typeof account;
  expect(restored.set.has(first)).toBe(true);
  expect(restored.map.get(first)).toBe(first.opened);
});

it('rejects a state with cycles', () => {
  const state: unknown[] = [];
  state.push(state, state);
  expect(() => machineWith(() => state).create()).toThrow('a cycle');
});

it('gives a restored member the same checkpoints when the state holds a constant', () => {
  const plan = { fee: 0 };
  const machine = machineWith(() => [], { add: (plans: object[]) => plans.push(plan) });
  const running = machine.create();
  const add = (state: typeof running) => machine.apply(state, { handler: 'add', payload: null }, {} as never);
  add(running);
  const restored = machine.restore(machine.snapshot(running));
  Reflect.get(machine, AFTER_CHECKPOINT)(running);
  add(running);
  add(restored);
  expect(machine.snapshot(restored)).toEqual(machine.snapshot(running));
});
