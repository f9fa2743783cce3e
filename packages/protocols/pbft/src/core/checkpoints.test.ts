import { expect, it } from 'vitest';
import { Cluster } from './cluster.fixture.ts';

it('keeps its primary while requests wait for a slow checkpoint', () => {
  const cluster = new Cluster();
  cluster.slowSnapshots = [];
  const { write } = cluster.client();
  while (cluster.slowSnapshots.length === 0) write(0);
  const results = write(5);
  cluster.tick(30);
  expect([results, cluster.each('view')]).toEqual([[], [0, 0, 0, 0]]);
  for (const complete of cluster.slowSnapshots) complete();
  cluster.tick();
  expect(results).toHaveLength(1);
});
