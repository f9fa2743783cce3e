import { coreRunnable, RandomChooser, type Simulation } from 'troupe/sim';
import { expect, it } from 'vitest';
import type { Abd } from './register.ts';
import simulation, { bugs } from './simulation.ts';

async function firstViolated<O>(tested: Simulation<Abd, O>, from: number, seeds: number): Promise<string | undefined> {
  const { run } = coreRunnable(tested);
  for (let seed = from; seed < from + seeds; seed++) {
    const { violation } = await run(new RandomChooser(seed));
    if (violation !== undefined) return violation.property;
  }
  return undefined;
}

it('the register is linearizable', async () => {
  expect(await firstViolated(simulation, 0, 100)).toBeUndefined();
});

it.each([0, 1_000, 2_000])('an acknowledgement before the sync is found within 200 seeds from %i', async (from) => {
  for (const bug of bugs) expect(await firstViolated(bug.inject(simulation), from, 200)).toContain('linearizable');
});
