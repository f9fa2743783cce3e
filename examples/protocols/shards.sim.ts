import { protocol, replicated } from 'troupe/compose';
import { behavesLike, simulation } from 'troupe/workloads';
import { type Put, type Shard, shardOf, shards, table } from './shards.ts';

/** Clients must not be able to tell the store from a single map. */
const map = replicated({
  init: () => new Map<string, unknown>(),
  on: { put: (data, { key, value }: Put) => void data.set(key, value) },
  reads: { get: (data, key: string) => data.get(key), move() {} },
});
const workload = behavesLike(map, {
  put: (value, key) => ({ key, value }),
  move: (_, key) => key,
  get: (_, key) => key,
});

export default simulation(shards, workload);

const { definition } = table(0);
const get = (all: Shard[], key: string) =>
  shardOf(all, key).moves > 0 ? shardOf(all, key).data.get(key) : definition.reads.get(all, key);
const left = replicated({ ...definition, reads: { ...definition.reads, get } });
const mistaken = protocol({ ...shards.definition, uses: { ...shards.definition.uses, left } });

export const bugs = [
  {
    id: 'stale-owner',
    what: 'a table answers reads of a shard that it has released',
    inject: () => simulation(mistaken, workload),
  },
];
