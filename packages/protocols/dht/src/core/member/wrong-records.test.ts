import { nodeId } from '@troupe/protocol';
import { expect, it } from 'vitest';
import { Cluster } from '../cluster.fixture.ts';
import { setEntry } from '../data/merkle-store.ts';

const SETUP = { members: 3, settings: { purgeTicks: 20, antiEntropyTicks: 20 } };

it.each(['n1', 'n3'])('isolates %s if its records are older than a purge, also after a ring change', (id) => {
  const cluster = new Cluster(SETUP);
  cluster.one('n2', { kind: 'delete', key: 'key' });
  cluster.run(200);
  const state = cluster.network.state(nodeId(id));
  state.generation = 0;
  setEntry(state.store, 'key', [1, 0, 'deleted']);
  cluster.run(300);
  cluster.command({ kind: 'leave', id }, id);
  cluster.run(300);
  expect(cluster.status(id).isOutdated).toBe(true);
  expect(cluster.one(id, { kind: 'get', key: 'key', r: 1 })).toMatchObject({ code: 'TROUPE_DHT_UNAVAILABLE' });
  expect(cluster.stored('n2', 'key')).toEqual([]);
});

it('exchanges no keys with a member of another origin', () => {
  const cluster = new Cluster(SETUP);
  for (const id of cluster.network.ids)
    Object.assign(cluster.network.state(id), { origin: id === 'n3' ? 'test' : 'live' });
  for (const id of ['n1', 'n3']) cluster.one(id, { kind: 'put', key: 'key', value: id, w: 1 });
  cluster.run(300);
  expect(cluster.stored('n2', 'key')).toEqual(['n1']);
});
