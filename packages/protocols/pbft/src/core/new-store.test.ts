import { describe, expect, it } from 'vitest';
import { Cluster } from './cluster.fixture.ts';

const ALL = [0, 1, 2, 3];

/** Adds 1 to the counter `count` times, and returns the last result. */
function add(cluster: Cluster, count: number) {
  const { write } = cluster.client();
  let results: (number | string)[] = [];
  for (let left = count; left > 0; left--) {
    results = write(1);
    for (let periods = 0; results.length === 0 && periods < 400; periods++) cluster.tick();
  }
  return results[0];
}

function replaceStore(cluster: Cluster, position: number) {
  cluster.node(position).records.length = 0;
  cluster.restart(position);
  cluster.tick(20);
}

function reachCheckpoint(cluster: Cluster) {
  for (const position of ALL) cluster.ask(position, { kind: 'fill-interval' });
  cluster.tick(20);
}

describe('a replica with a new store', () => {
  it('reports gaps, also after a restart, until a stable checkpoint covers the batches that it has fetched', () => {
    const cluster = new Cluster({ authentication: 'mac', checkpointInterval: 16 });
    add(cluster, 5);
    replaceStore(cluster, 2);
    expect(cluster.each('index')).toEqual([5, 5, 5, 5]);
    expect(cluster.each('gapsIn')).toEqual([undefined, undefined, 'new-store', undefined]);
    cluster.restart(2);
    cluster.tick(20);
    expect(cluster.each('gapsIn')[2]).toBe('new-store');
    reachCheckpoint(cluster);
    expect(cluster.each('gapsIn')).toEqual([undefined, undefined, undefined, undefined]);
  });

  it.each([1, 15, 21])('keeps %i writes when all stores are replaced in turn, and the group restarts', (count) => {
    const cluster = new Cluster({ authentication: 'mac', checkpointInterval: 16 });
    add(cluster, count);
    for (const position of ALL) {
      replaceStore(cluster, position);
      if (cluster.each('gapsIn').includes('new-store')) reachCheckpoint(cluster);
    }
    for (const position of ALL) cluster.restart(position);
    expect(add(cluster, 1)).toBe(count + 1);
  });

  it('is replaced as the primary of a later view, although the group is idle', () => {
    const cluster = new Cluster({ authentication: 'mac' });
    cluster.node(0).isUp = false;
    add(cluster, 1);
    cluster.restart(0);
    cluster.tick(20);
    expect(cluster.each('view')).toEqual([1, 1, 1, 1]);
    replaceStore(cluster, 1);
    cluster.tick(40);
    expect(cluster.each('mode')).toEqual(['normal', 'normal', 'normal', 'normal']);
    expect(cluster.each('index')).toEqual([1, 1, 1, 1]);
  });
});

it('reports how far a restarted group has yet to agree on its log again', () => {
  const cluster = new Cluster({ authentication: 'mac', checkpointInterval: 16 });
  add(cluster, 5);
  const [last] = cluster.each('lastExecuted');
  for (const position of ALL) cluster.restart(position);
  expect(cluster.each('replaysTo')).toEqual([last, last, last, last]);
  cluster.tick(20);
  expect(cluster.each('replaysTo')).toEqual([undefined, undefined, undefined, undefined]);
});
