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

it('takes no early snapshot when a restore has replaced the shared one', () => {
  const running = Object.assign(runningMachine(keyValue(), undefined, true), { copiesValues: true });
  let requests = 0;
  const snapshots = new EarlySnapshots({ size: () => 0, reading: {} } as never, running, async () => requests++);
  snapshots.onApplied(
    { kind: 'snapshot', goesOn: false },
    { kind: 'snapshot', data: { pages: [{ frame: 0 }] } as never },
  );
  snapshots.onApplied({ kind: 'restore', data: Uint8Array.of(0) }, { kind: 'restored' });
  snapshots.onApplied({ kind: 'apply', commands: [] }, { kind: 'applied', results: [] });
  expect(requests).toBe(0);
});
