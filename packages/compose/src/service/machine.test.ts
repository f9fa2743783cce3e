import { atOnce, restoreInTurns, snapshotInTurns } from '@troupe/state-machine';
import { hooksOf } from '@troupe/state-machine/internal';
import { expect, it } from 'vitest';
import { replicated, tableOf } from '../core/replicated.ts';
import { unpackReply } from '../core/table/calls.ts';
import type { TableContext } from '../core/table/table-context.ts';
import { machineOf } from './machine.ts';

const machineWith = (init: () => unknown, on = {}, reads = {}) =>
  machineOf(tableOf(replicated({ init, on, reads } as never)), '1');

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

it('restores a state with cycles', () => {
  const state: unknown[] = [];
  state.push(state, state);
  const machine = machineWith(() => state);
  const restored = machine.restore(machine.snapshot(machine.create())).data as unknown[];
  expect(restored[1]).toBe(restored);
});

it('rejects an initial state that cannot be stored', () => {
  expect(() => machineWith(() => ({ cache: new WeakMap() })).create()).toThrow('state.cache');
});

it('keeps a write out of the snapshot that is in progress', () => {
  const rows = () => Array.from({ length: 5_000 }, (_, id) => ({ id, text: 'x'.repeat(100) }));
  const machine = machineWith(rows, { drop: (state: unknown[]) => void state.pop() });
  const state = machine.create();
  const drop = () => machine.apply(state, { handler: 'drop', payload: null, format: 2 }, {} as never);
  drop();
  const work = snapshotInTurns(machine, state);
  expect(work.next().done).toBe(false);
  drop();
  expect(machine.restore(Buffer.concat(atOnce(work))).data).toHaveLength(4_999);
});

it('restores a large state in several turns', () => {
  const rows = () => Array.from({ length: 5_000 }, (_, id) => ({ id, text: 'x'.repeat(100) }));
  const machine = machineWith(rows);
  const work = restoreInTurns(machine, machine.snapshot({ ...machine.create(), format: 2 }));
  expect(work.next().done).toBe(false);
  expect(atOnce(work).data).toEqual(rows());
});

it('gives a client of PBFT no choice of random numbers or of the agreed time', () => {
  const draw = (_state: object, _payload: null, { random, agreedTime }: TableContext) => [random(), agreedTime];
  const machine = machineWith(() => ({}), { draw });
  const at = { index: 3, time: 70, sender: 'ann' } as never;
  const drawTwice = (time: number, seed: string) => {
    const state = machine.create();
    return [0, 1].map(() => machine.apply(state, { handler: 'draw', payload: null, time, seed }, at));
  };
  const [first, second] = drawTwice(1, 'a');
  expect(first).toEqual({ value: [expect.any(Number), 70] });
  expect(second).not.toEqual(first);
  expect(drawTwice(2, 'b')).toEqual([first, second]);
});

it.each([1, 2])(
  'gives a restored member the same checkpoints of format %i when the state holds a constant',
  (format) => {
    const plan = { fee: 0 };
    const machine = machineWith(() => [], { add: (plans: object[]) => plans.push(plan) });
    const running = machine.create();
    const add = (state: typeof running) => machine.apply(state, { handler: 'add', payload: null, format }, {} as never);
    add(running);
    const restored = machine.restore(machine.snapshot(running));
    Array.from(hooksOf(machine).afterCheckpoint?.(running, machine.snapshot(running)) ?? []);
    add(running);
    add(restored);
    expect(machine.snapshot(restored)).toEqual(machine.snapshot(running));
  },
);

it('answers a read of many rows, and rejects one that sorts them', () => {
  type Rows = { id: number }[];
  const reads = {
    odd: (rows: Rows) => rows.filter(({ id }) => id % 2).length,
    sorted: (rows: Rows) => rows.sort((a, b) => b.id - a.id),
  };
  const machine = machineWith(() => Array.from({ length: 30_000 }, (_, id) => ({ id })), {}, reads);
  const state = machine.create();
  expect(machine.query(state, { handler: 'odd', payload: null })).toEqual({ value: 15_000 });
  expect(machine.query(state, { handler: 'sorted', payload: null })).toHaveProperty(
    'error.code',
    'TROUPE_PROTOCOL_HANDLER_FAILED',
  );
  expect((state.data as Rows)[0]).toEqual({ id: 0 });
});

it('gives an optional third parameter its default in a call of release 0.4, and the context in later calls', () => {
  const close = (_state: object, _id: number, reason: unknown = 'manual') => typeof reason;
  const timeOf = (_state: object, _id: number, { time }: TableContext) => time;
  const machine = machineWith(() => ({}), { close, timeOf });
  const state = machine.create();
  const apply = (handler: string, stamp = {}) =>
    machine.apply(state, { handler, payload: 1, ...stamp }, { index: 3, time: 70 } as never);
  expect([apply('close'), apply('timeOf')]).toEqual([{ value: 'string' }, { value: 70 }]);
  // A call without a stamp that follows one of format 2 comes from `handle.propose` in release 0.5.
  for (const stamp of [{ format: 1 }, { format: 2 }, {}]) expect(apply('close', stamp)).toEqual({ value: 'object' });
});

it('gives the reply of release 0.7 on PBFT, until a call reports that no replica runs it', () => {
  const row = { id: 1 };
  const machine = machineWith(() => ({}), { twice: () => [row, row] });
  const apply = (stamp: object, at: object) =>
    machine.apply(machine.create(), { handler: 'twice', payload: null, format: 2, ...stamp }, at as never);
  expect(apply({}, { sender: 'ann' })).toEqual({ value: [row, row] });
  for (const reply of [apply({ keepsGraph: true }, { sender: 'ann' }), apply({}, {})]) {
    const { value } = unpackReply(reply) as { value: unknown[] };
    expect(value).toEqual([row, row]);
    expect(value[0]).toBe(value[1]);
  }
});
