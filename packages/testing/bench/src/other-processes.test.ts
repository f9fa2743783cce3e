import { expect, it } from 'vitest';
import { busyMachineNotes, type MachineTimes, watchOtherProcesses } from './other-processes.ts';

function shareAfter(spent: Partial<MachineTimes>): number | null {
  const { now = 1_000, cpuCores = 4, machine = 0, own = 0 } = spent;
  const readings = [
    { now: 50, cpuCores, machine: 9_000, own: 300 },
    { now: 50 + now, cpuCores, machine: 9_000 + machine, own: 300 + own },
  ];
  return watchOtherProcesses(() => readings.shift() as MachineTimes)();
}

it('reports a machine that other processes keep busy', () => {
  expect(busyMachineNotes(shareAfter({ machine: 4_000, own: 1_000 }))).toEqual([expect.stringContaining('took 75%')]);
});

it('does not count the benchmark itself', () => {
  expect(shareAfter({ machine: 3_990, own: 4_000 })).toBe(0);
  expect(busyMachineNotes(shareAfter({ machine: 4_000, own: 3_800 }))).toEqual([]);
});

it('has no share for a very short time, or without readings of the CPU cores', () => {
  expect([shareAfter({ now: 20, machine: 80 }), shareAfter({ cpuCores: 0 })]).toEqual([null, null]);
});
