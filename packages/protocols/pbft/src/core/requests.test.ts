import { expect, it } from 'vitest';
import { Cluster, requestFrame } from './cluster.fixture.ts';

it('forwards the requests of many clients in turn, and executes all that have not reached the primary', () => {
  const clients = Array.from({ length: 32 }, (_, at) => `client${at}`);
  const cluster = new Cluster({ clients });
  for (const client of clients) cluster.submit(requestFrame({}, undefined, client), [1, 2, 3]);
  cluster.tick(2);
  expect(cluster.sentOf('forward', 1).length).toBeLessThan(clients.length);
  cluster.tick(40);
  expect(cluster.each('index')).toEqual(Array(4).fill(clients.length));
  expect(cluster.each('view')).toEqual([0, 0, 0, 0]);
});
