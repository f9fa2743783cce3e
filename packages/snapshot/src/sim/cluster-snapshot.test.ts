import { RandomChooser, runProcesses } from '@troupe/sim';
import { expect, it } from 'vitest';
import { bugs } from './cluster-snapshot.bug.ts';
import simulation from './cluster-snapshot.ts';

it.each(bugs)('finds $id: $what', { timeout: 120_000 }, async ({ inject }) => {
  const broken = async (run: typeof simulation, seed: number) =>
    (await runProcesses(run, new RandomChooser(seed))).violation?.property;
  let seed = 0;
  while ((await broken(inject(simulation), seed)) !== 'every snapshot has the right total')
    expect(++seed).toBeLessThan(200);
  expect(await broken(simulation, seed)).toBeUndefined();
});
