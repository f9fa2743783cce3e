import { type Applying, keyValue } from '@troupe/state-machine';
import { runningMachine } from '@troupe/state-machine/internal';
import { expect, it } from 'vitest';
import { EarlySnapshots } from './early-snapshots.ts';

it('shares the values of a restored snapshot only if the heap can hold their replacements too', () => {
  const machine = keyValue();
  const state = machine.create();
  for (const key of 'abcdefgh')
    machine.apply(state, { kind: 'put', key, value: key.repeat(200_000) }, { index: 1, time: 0 } as Applying);
  const isShared = (limit: number): boolean => {
    const running = runningMachine(machine, undefined, true);
    const memory = { refresh: () => false, size: () => state.bytes, reading: { resource: 'heap', used: 0, limit } };
    new EarlySnapshots(memory as never, running, async () => {});
    return 'data' in running({ kind: 'restore', data: machine.snapshot(state) });
  };
  expect([isShared(10 * state.bytes), isShared(3 * state.bytes)]).toEqual([true, false]);
});
