import { RandomChooser, runProcesses } from 'troupe/sim';
import { expect, it } from 'vitest';
import comparison from './simulation.ts';

it('seed 366: a step runs once if all hosts stop while its start is being saved', { timeout: 300_000 }, async () => {
  expect((await runProcesses(comparison, new RandomChooser(366))).violation).toBeUndefined();
});
