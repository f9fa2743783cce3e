/** A kill inside a synchronous file call throws. The code that catches it must not cause a violation. */
import fs from 'node:fs';
import { NO_BROKER_FAULTS, RandomChooser, runProcesses } from 'troupe/sim';
import { expect, it } from 'vitest';

const SEEDS = 12;

/** Returns how many runs ended without a verdict. */
async function abandoned(save: (problems: string[], hidden: string[]) => unknown): Promise<number> {
  let count = 0;
  for (let seed = 0; seed < SEEDS; seed++) {
    let hidden: string[] = [];
    const { violation, evidence } = await runProcesses<{ a: () => unknown }, { problems: string[]; failed: number }>(
      {
        name: 'interrupted',
        safetyTicks: 300,
        faults: { broker: NO_BROKER_FAULTS, processes: { lengthMax: 20 } },
        observed: () => ({ problems: [], failed: 0 }),
        processes: { a: (process) => () => save(process.observed.problems, hidden) },
        async run(world) {
          hidden = [];
          while (!world.isHealed) {
            await world.call('a', (call) => call()).catch(() => world.observed.failed++);
            await world.sleep(10);
          }
          expect(hidden).toEqual([]);
        },
        always: { 'nothing goes wrong': ({ observed }) => observed.problems[0] ?? true },
      },
      new RandomChooser(seed),
    );
    expect(violation).toBeUndefined();
    if (Object.keys(evidence?.caveats ?? {}).some((text) => text.includes('without a verdict'))) count++;
  }
  return count;
}

it('gives no verdict if a dead process changes observed, and still completes other runs', async () => {
  const write = async () => fs.writeFileSync('count', '1');
  const count = await abandoned((problems) => write().catch(() => problems.push('the write failed')));
  expect(count).toBeGreaterThan(0);
  expect(count).toBeLessThan(SEEDS);
});

it('gives no verdict if a dead process changes a closure variable that the scenario checks', async () => {
  const count = await abandoned((_, hidden) => {
    try {
      fs.writeFileSync('count', '1');
    } catch {
      hidden.push('the write failed');
    }
  });
  expect(count).toBeGreaterThan(0);
  expect(count).toBeLessThan(SEEDS);
});

it.each([
  ['w', 'text'],
  ['wx', 'text'],
  ['wx', Buffer.from('bytes')],
])('lets a dead process leave a retry loop: %s, %s', async (flag, data) => {
  let spins = 0;
  const count = await abandoned(() => {
    fs.rmSync('lock', { force: true });
    for (let attempt = 0; attempt < 1_000; attempt++) {
      try {
        return fs.writeFileSync('lock', data, { flag });
      } catch {}
    }
    spins++;
  });
  expect(count).toBeGreaterThan(0);
  expect(spins).toBe(0);
});

it('gives a verdict if a dead process only cleans up', async () => {
  const count = await abandoned(() => {
    try {
      fs.writeFileSync('scratch', '1');
    } finally {
      fs.rmSync('scratch', { force: true });
    }
  });
  expect(count).toBe(0);
});
