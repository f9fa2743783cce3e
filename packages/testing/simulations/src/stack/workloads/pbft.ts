/** A PBFT key-value store with four correct replicas. A seed may shorten the default checkpoint interval. */
import * as pbft from '@troupe/pbft/service';
import { defineWorkload, THREE } from '../workload.ts';
import * as other from './other-machines.ts';
import { storeWorkload } from './replicated-store.ts';

export const PbftStore = pbft.definePbft(import.meta, 'PbftStore', pbft.keyValue(), {
  pbft: { chunkBytes: 32 * 1024 },
});

const REPLICAS = [...THREE, 'd'];
const open = (group: pbft.KeyValueHandle) => ({ group, store: new pbft.KeyValueStore(group) });

export const pbftWorkload = defineWorkload({
  ...storeWorkload,
  name: 'pbft',
  processes: REPLICAS,
  repairsOlderCopy: true,
  prepare(settings) {
    settings.keys ??= pbft.generateKeys({ nodes: REPLICAS });
  },
  start: async (system, placement, { keys, authentication }) =>
    open(await pbft.start(system, { machine: PbftStore, ...placement, keys: keys as pbft.KeySet, authentication })),
  startOtherMachine: async (system, placement, { keys, authentication }) =>
    open(
      await pbft.start(system, { machine: other.PbftStore, ...placement, keys: keys as pbft.KeySet, authentication }),
    ),
  attach: async (ctx, { keys, authentication }) =>
    open(await pbft.attach(ctx, { machine: PbftStore, keys: keys as pbft.KeySet, authentication })),
});
