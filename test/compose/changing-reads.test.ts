import { createSystem } from 'troupe';
import { expect, it } from 'vitest';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { OnBroadcast, OnPaxos, OnPbft, OnRaft } from './fixtures/jobs.ts';

it.each([OnRaft, OnPaxos, OnPbft, OnBroadcast] as (typeof OnRaft)[])(
  'a read that changes a large table has no effect, however often it runs ($name)',
  async (Service) => {
    const main = async () =>
      Service.start(await createSystem(), { nodes: replicas([...'abcd'], 'main'), storage: 'memory' });
    await simulateProcesses({ processes: { a: main } }, async (world) => {
      await allUp(world);
      await world.call('a', async ({ ask }) => {
        await ask.fill(80);
        for (let round = 0; round < 3; round++) {
          await expect(ask.newest()).rejects.toThrow(/The read 'newest' (changed|tried to change) the state/);
          expect([await ask.oldest(), await ask.takeOldest()]).toEqual([round, round]);
        }
      });
    });
  },
);
