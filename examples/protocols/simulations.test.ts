import { protocol } from 'troupe/compose';
import { coreRunnable, explore, RandomChooser } from 'troupe/sim';
import { simulation, UNIQUE_IDS } from 'troupe/workloads';
import { describe, expect, it } from 'vitest';
import { mutex, numbers } from './ricart-agrawala.ts';
import { sessions } from './sessions.ts';

async function firstViolated(simulation: never, seeds: number): Promise<string | undefined> {
  const { run } = coreRunnable(simulation);
  let violated: string | undefined;
  for (let seed = 0; seed < seeds; seed++) violated ??= (await run(new RandomChooser(seed))).violation?.property;
  return violated;
}

describe.each([
  ['abd', 'the register is linearizable', 30],
  ['bracha', 'all members deliver the same values', 5],
  ['broadcasts', "all members deliver the same messages, in each sender's order", 5],
  ['chain', 'the store is linearizable', 30],
  ['gossip', 'the counter converges to the sum', 30],
  ['log', 'the logs are linearizable', 30],
  ['paxos', 'one proposed value is chosen', 30],
  ['primary-backup', 'the register is linearizable', 5],
  ['ricart-agrawala', 'the ids are unique', 10],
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

it.each([
  ['broadcasts', 'no-recovery'],
  ['broadcasts', 'lossy'],
  ['ricart-agrawala', 'lock-in-request'],
])('%s fails with the mistake %s', async (name, mistake) => {
  const { bugs } = await import(`./${name}.sim.ts`);
  const { inject } = bugs.find(({ id }: { id: string }) => id === mistake);
  expect(await firstViolated(inject() as never, 200)).toMatch(/same messages|answers in the end/);
});

it('the explorer tells the lock from one that does not defer its answers', () => {
  const verdict = (lock: object) =>
    explore(simulation(protocol({ ...numbers.definition, uses: { mutex: lock as typeof mutex } }), UNIQUE_IDS)).verdict;
  expect([verdict(mutex), verdict(protocol({ ...mutex.definition, upon: {} }))]).toEqual(['holds', 'violated']);
});

it('the members of the DHT trust one leader after the faults', async () => {
  const electing = simulation(sessions, {
    property: 'one leader',
    calls: { put: (n, key) => ({ key, value: `${n}` }), leader: () => undefined },
    check: (_, leaders) => new Set(leaders).size === 1,
  });
  // A write throws while too few replicas are up.
  expect(await firstViolated({ ...electing, always: {} } as never, 3)).toBeUndefined();
});
