import { threshold } from '@troupe/protocol/internal';
import { expect, it } from 'vitest';
import { RandomChooser } from '../choices/random-chooser.ts';
import { runProcesses } from '../processes/process-run.ts';

const BATCH = threshold('test.batch', 100, [1, 2]);

async function readInSeeds<T>(variesThresholds: boolean, read: () => T): Promise<T[]> {
  const values: T[] = [];
  const run = async (): Promise<void> => void values.push(read());
  for (let seed = 0; seed < 20; seed++)
    await runProcesses({ name: 'read', variesThresholds, processes: { a() {} }, run }, new RandomChooser(seed));
  return values;
}

it('draws every value of a threshold, and restores the real one after the run', async () => {
  expect(new Set(await readInSeeds(true, () => BATCH.value))).toEqual(new Set([100, 1, 2]));
  expect(BATCH.value).toBe(100);
});

it('draws the same values for a threshold that is declared during the run', async () => {
  const late = await readInSeeds(true, () => threshold('test.batch', 100, [1, 2]).value);
  expect(late).toEqual(await readInSeeds(true, () => BATCH.value));
});

it('keeps the real values in other simulations', async () => {
  expect(new Set(await readInSeeds(false, () => BATCH.value))).toEqual(new Set([100]));
});
