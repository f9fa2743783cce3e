import { RandomChooser, runProcesses } from '@troupe/sim';
import { expect, it } from 'vitest';
import { bugs } from './pbft-parties.bug.ts';
import simulation from './pbft-parties.ts';

it.each(bugs)('finds $id: $what', { timeout: 120_000 }, async ({ id, inject }) => {
  const short = { ...simulation, faults: false as const, safetyTicks: 3_000, livenessTicks: 10_000 };
  const { violation } = await runProcesses(inject(short), new RandomChooser(0));
  expect(violation?.kind, violation?.message).toBe(id === 'parties-two-silent' ? 'eventually' : 'always');
});
