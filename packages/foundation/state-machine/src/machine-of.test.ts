import { expect, it } from 'vitest';
import { keyValue, machineOf } from './index.ts';

it('closes the incremental snapshot that a restore interrupts', () => {
  const machine = keyValue();
  let isClosed = false;
  const running = machineOf({
    ...machine,
    *snapshotInTurns() {
      try {
        for (;;) yield;
      } finally {
        isClosed = true;
      }
    },
  });
  running({ kind: 'snapshot', goesOn: false });
  running({ kind: 'restore', data: machine.snapshot(machine.create()) });
  expect(isClosed).toBe(true);
});
