import { RandomChooser, runProcesses } from '@troupe/sim';
import { describe, expect, it } from 'vitest';
import { bugs } from './workflow.bug.ts';

for (const bug of bugs) bug.prepare();
const { default: simulation } = await import('./workflow.ts');

/** The seed that finds each bug, if it is not 0. Later ones are tried if a change to the runtime alters the course of that run. */
const FOUND_AT: Readonly<Record<string, number>> = {
  'workflow-1': 1,
  'workflow-3': 8,
  'workflow-6': 2,
  'workflow-8': 19,
  'workflow-10': 27,
};
const SEEDS_MAX = 48;

describe('the workflow simulation', { timeout: 120_000 }, () => {
  it.each(bugs)('finds $id: $what', async ({ id, inject }) => {
    const first = FOUND_AT[id] ?? 0;
    let seed = first;
    while ((await runProcesses(inject(simulation), new RandomChooser(seed))).violation?.kind !== 'finally')
      expect(++seed).toBeLessThan(first + SEEDS_MAX);
    expect((await runProcesses(simulation, new RandomChooser(seed))).violation).toBeUndefined();
  });
});
