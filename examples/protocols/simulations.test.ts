import { coreRunnable, RandomChooser } from 'troupe/sim';
import { describe, expect, it } from 'vitest';

async function firstViolated(simulation: never, seeds: number): Promise<string | undefined> {
  const { run } = coreRunnable(simulation);
  let violated: string | undefined;
  for (let seed = 0; seed < seeds; seed++) violated ??= (await run(new RandomChooser(seed))).violation?.property;
  return violated;
}

describe.each([
  ['abd', 'the register is linearizable', 30],
  ['chain', 'the store is linearizable', 30],
  ['gossip', 'the counter converges to the sum', 30],
  ['log', 'the logs are linearizable', 30],
  ['paxos', 'one proposed value is chosen', 30],
  ['shards', 'the history is linearizable', 10],
  ['two-phase', 'the history is linearizable', 10],
])('%s', async (name, property, seeds) => {
  const { default: simulation, bugs } = await import(`./${name}.sim.ts`);

  it('passes its workload', async () => {
    expect(await firstViolated(simulation as never, seeds)).toBeUndefined();
  });

  it('fails it with the planted mistake', async () => {
    expect(await firstViolated(bugs[0].inject() as never, 1_000)).toBe(property);
  });
});
