import type { BareKernel } from '@troupe/actors/host';
import { expect, it } from 'vitest';
import { ActivationTable } from './activation-table.ts';

it('sweeps by the new limits after the service has restarted', () => {
  const delays = new Set<number>();
  const timers = {
    after: (delay: number) => delays.add(delay) && delay,
    cancel: (delay: number) => delays.delete(delay),
  };
  const table = new ActivationTable({ timers } as unknown as BareKernel, { passivateIfIdle() {}, onSweep() {} });
  for (const idle of [120_000, 400]) {
    table.configure({ activeMax: 10, backsOff: false, idle, hookTimeout: 0 });
    table.tidy();
  }
  expect([...delays]).toEqual([100]);
});
