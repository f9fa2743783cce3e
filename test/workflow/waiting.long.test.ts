import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { createSystem } from 'troupe';
import { defineWorkflow, start, type Workflows } from 'troupe/workflow';
import { expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';

const RUNS = 100_000;
const WARM_UP = 2_000;
let calls = 0;

const Waiting = defineWorkflow(import.meta, 'Waiting', async (flow, number: number) => {
  calls++;
  return number + (await flow.waitFor<number>('approval', { timeout: 3 * 86_400_000 }));
});

function heapBytes(): number {
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  return process.memoryUsage().heapUsed;
}

const activeIn = async (workflows: Workflows) => ((await workflows.status()).get('main') as { active: number }).active;

it('keeps 100,000 waiting runs out of memory, also after a restart', { tags: 'full', timeout: 600_000 }, async () => {
  const folder = testDirectory();
  await using system = await createSystem({ nodes: 'inline', logLevel: 'error' });
  const options = { workflows: [Waiting], storage: { directory: join(folder, 'data') } };
  await using first = await start(system, options);
  let next = 0;
  async function heapWith(runs: number): Promise<number> {
    const client = async () => {
      while (next < runs) await first.begin(Waiting, next, { id: `run-${next++}`, timeout: 60_000 });
    };
    await Promise.all(Array.from({ length: 256 }, client));
    await expect.poll(() => activeIn(first), { timeout: 60_000 }).toBe(0);
    return heapBytes();
  }
  const before = await heapWith(WARM_UP);
  const bytesPerRun = ((await heapWith(RUNS)) - before) / (RUNS - WARM_UP);
  await first.close();

  const startedAt = performance.now();
  await using second = await start(system, options);
  console.log({ bytesPerRun, restartMilliseconds: performance.now() - startedAt });
  // The workflow's index is an entity too.
  for (let count = 0; count < 12; count++) expect(await sleep(250).then(() => activeIn(second))).toBeLessThan(2);
  expect(calls).toBe(RUNS);
  expect(bytesPerRun).toBeLessThan(50);
  await second.send(Waiting, 'run-76543', 'approval', 1);
  expect([await second.result(Waiting, 'run-76543'), calls]).toEqual([76_544, RUNS + 1]);
});
