import * as raft from 'troupe/raft';
import { expect, it } from 'vitest';
import { simulateActors } from '../simulate.ts';
import { Quick } from './fixtures/writer.ts';

it('sends a burst to a quorum first and to the other member soon after, in memory too', async () => {
  await simulateActors({ nodes: 3 }, async (system, world) => {
    await using handle = await raft.start(system, { machine: Quick, nodes: world.nodes, storage: 'memory' });
    const upToDate = async (): Promise<number> => {
      const indexes = [...(await handle.status()).values()].map((status) => (status as raft.RaftStatus).lastLogIndex);
      return indexes.filter((index) => index === Math.max(...indexes)).length;
    };
    const counts: number[] = [];
    for (let value = 0; value < 20; value++) {
      await handle.propose({ kind: 'put', key: 'a', value });
      counts.push(await upToDate());
    }
    expect(Math.min(...counts)).toBe(2);
    await world.sleep(20);
    expect(await upToDate()).toBe(3);
  });
});
