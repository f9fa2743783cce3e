import { expect, it } from 'vitest';
import { defaultChooser } from '../choices/chooser.ts';
import { runProcesses } from '../processes/process-run.ts';
import type { SimulatedProcess } from '../processes/process-simulation.ts';
import { useCpu } from './cpu-time.ts';

it('advances the clock and delays the timers of its own thread only', async () => {
  const times: Record<string, number[]> = {};
  async function main({ name, now, sleep }: SimulatedProcess): Promise<void> {
    const [start, timer] = [now(), sleep(10)];
    if (name === 'busy') for (const ticks of [40, 60]) useCpu(ticks);
    times[name] = [now() - start, await timer.then(() => now() - start)];
  }
  const processes = { busy: main, idle: main };
  await runProcesses({ name: 'cpu', faults: false, processes, run() {} }, defaultChooser);
  expect(times).toEqual({ busy: [100, 100], idle: [0, 10] });
});
