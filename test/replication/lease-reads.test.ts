/** A linearizable read does not return a key whose lease has ended. */
import type { KeyValueStore } from 'troupe/raft';
import type { ProcessWorld } from 'troupe/sim';
import { describe, expect, it } from 'vitest';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { type Engine, mainOf, processes } from './key-value.fixture.ts';

const PATIENT = { timeout: 60_000 };

/** Runs a scenario after a put under a lease. No store passes time by itself. */
async function run(
  engine: Engine,
  milliseconds: number,
  scenario: (world: ProcessWorld<Record<string, KeyValueStore>>) => Promise<void>,
): Promise<void> {
  const setup = { processes: replicas(processes, mainOf(engine)), nodeApis: 'simulate', safetyTicks: 200_000 } as const;
  await simulateProcesses(setup, async (world) => {
    await allUp(world);
    for (const name of processes) await world.call(name, (store) => store[Symbol.dispose]());
    await world.call('a', async (store) => {
      await store.put('other', 0, PATIENT);
      await store.put('leased', 1, { lease: await store.grantLease(milliseconds) });
    });
    await scenario(world);
  });
}

const keysOf = (entries: readonly { readonly key: string }[]): string[] => entries.map(({ key }) => key);

describe.each(['raft', 'paxos', 'pbft'] as const)('the key-value store of %s', (engine) => {
  it.each<[string, (store: KeyValueStore) => Promise<string[]>]>([
    [
      'get',
      async (store) => keysOf([await store.get('leased'), await store.get('other')].filter((each) => each !== null)),
    ],
    ['range', async (store) => keysOf((await store.range()).entries)],
    ['entries', async (store) => keysOf(await Array.fromAsync(store.entries()))],
  ])('ends a lease before %s returns its key', (_, read) =>
    run(engine, 2_000, async (world) => {
      await world.sleep(1_000);
      expect(await world.call('b', read)).toEqual(['leased', 'other']);
      await world.sleep(1_500);
      expect(await world.call('b', read)).toEqual(['other']);
    }),
  );

  it('does not write for each read of a live lease', () =>
    run(engine, 60_000, (world) =>
      world.call('b', async (store) => {
        const { handle } = store;
        const propose = handle.propose.bind(handle);
        let commands = 0;
        handle.propose = (...call) => (commands++ >= 0 && propose(...call)) as never;
        for (let count = 0; count < 20; count++) expect((await store.get('leased'))?.value).toBe(1);
        expect(commands).toBeLessThan(5);
      }),
    ));
});
