import type { NodeId } from '@troupe/protocol';
import { expect, it } from 'vitest';
import { Cluster } from '../cluster.fixture.ts';

it('exchanges fewer messages while idle, and repairs a missed write promptly afterwards', () => {
  const cluster = new Cluster({ members: 3, settings: { antiEntropyTicks: 100, purgeTicks: 100 } });
  const requestsIn = (ticks: number): number => {
    const count = (): number => cluster.network.ids.reduce((sum, id) => sum + cluster.network.state(id).nextId, 0);
    const before = count();
    cluster.run(ticks);
    return count() - before;
  };
  const busy = requestsIn(500);
  cluster.run(500);
  expect(requestsIn(1_000)).toBeLessThan(busy);
  const owners = cluster.replicasOf('a').owners;
  cluster.one(owners[0] as NodeId, { kind: 'put', key: 'a', value: '1', n: 1, w: 1 });
  cluster.run(450);
  expect(owners.map((id) => cluster.stored(id, 'a'))).toEqual([['1'], ['1'], ['1']]);
});
