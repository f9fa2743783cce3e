import { expect, it } from 'vitest';
import { Cluster } from './cluster.fixture.ts';
import { encodeNumber } from './testing/index.ts';

const parties = ['r0.client', 'r1.client', 'r2.client'];
const createCluster = (): Cluster => new Cluster({ clients: [...parties, 'alice'], sessionsMax: 2 });

function vote(cluster: Cluster, client: string): ReturnType<Cluster['client']> {
  const voter = cluster.client({ client });
  voter.client.seal(cluster.now, encodeNumber(0), () => {});
  cluster.tick(2);
  return voter;
}

it('counts one vote for a party and none for a client, also after their sessions are evicted', () => {
  const cluster = createCluster();
  for (const client of ['r0.client', 'r0.client', 'alice']) vote(cluster, client);
  for (let count = 1; count <= 4; count++) {
    expect(cluster.client({ client: 'r0.client' }).write(1)).toEqual([count]);
    expect(cluster.each('missingSealVotes')).toEqual([2, 2, 2, 2]);
  }
});

it('completes the commands that are in flight when a party votes, in order', () => {
  const cluster = createCluster();
  const { client, write } = cluster.client({ client: 'r0.client' });
  write(1);
  cluster.reaches = () => false;
  const before = write(1, 1);
  client.seal(cluster.now, encodeNumber(0), () => {});
  const after = write(1);
  cluster.reaches = () => true;
  cluster.tick(10);
  expect([...before, ...after]).toEqual([2, 3, 4]);
  expect(cluster.each('missingSealVotes')).toEqual([2, 2, 2, 2]);
});

it('transfers the seal to a replica that has missed the votes', () => {
  const cluster = createCluster();
  const { write } = cluster.client();
  write(1);
  cluster.node(3).isUp = false;
  for (const party of parties) vote(cluster, party);
  for (let count = 0; count < 30; count++) write(1);
  cluster.restart(3);
  cluster.tick(20);
  expect(cluster.node(3).indications.map(({ kind }) => kind)).toContain('state-transferred');
  expect(cluster.each('missingSealVotes')).toEqual([0, 0, 0, 0]);
  expect(cluster.each('index')).toEqual([1, 1, 1, 1]);
});

it('does not carry a vote over to a group that is created again', () => {
  const cluster = createCluster();
  const { write } = vote(cluster, 'r0.client');
  for (const [position, { records }] of cluster.nodes.entries()) {
    records.length = 0;
    cluster.restart(position);
  }
  const lost = write(1);
  cluster.tick(100);
  expect([...lost, ...write(1)]).toEqual(['session-expired', 1]);
  expect(cluster.each('missingSealVotes')).toEqual([3, 3, 3, 3]);
});
