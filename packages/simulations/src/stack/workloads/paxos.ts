/** A Paxos key-value store, with frequent snapshots. */
import * as paxos from '@troupe/paxos/service';
import { defineWorkload, THREE } from '../workload.ts';
import { finishStore, operateStore, StoreHistory, storeOperations, storePromises } from './replicated-store.ts';

export const PaxosStore = paxos.definePaxos(import.meta, 'PaxosStore', paxos.keyValue(), {
  paxos: { snapshotSlots: 32, chunkBytes: 32 * 1024 },
});

const open = (group: paxos.KeyValueHandle) => ({ group, store: new paxos.KeyValueStore(group) });

export const paxosWorkload = defineWorkload({
  name: 'paxos',
  processes: THREE,
  start: async (system, placement) => open(await paxos.start(system, { machine: PaxosStore, ...placement })),
  attach: async (ctx) => open(await paxos.attach(ctx, { machine: PaxosStore })),
  operations: storeOperations,
  history: () => new StoreHistory(),
  operate: operateStore,
  finish: finishStore,
  promises: storePromises,
  sometimes: ['a history is checked', 'a watch reports changes'],
});
