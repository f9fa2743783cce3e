/** A Paxos key-value store, with frequent snapshots. */
import * as paxos from '@troupe/paxos/service';
import { type Caller, defineWorkload, THREE } from '../workload.ts';
import * as other from './other-machines.ts';
import { finishStore, operateStore, storeWorkload } from './replicated-store.ts';

export const PaxosStore = paxos.definePaxos(import.meta, 'PaxosStore', paxos.keyValue(), {
  paxos: { snapshotSlots: 32, chunkBytes: 32 * 1024 },
});

const open = (group: paxos.KeyValueHandle) => ({ group, store: new paxos.KeyValueStore(group) });
type PaxosCaller = Caller<ReturnType<typeof open>>;

export const paxosWorkload = defineWorkload({
  ...storeWorkload,
  name: 'paxos',
  processes: THREE,
  hasAnySize: true,
  start: async (system, placement) => open(await paxos.start(system, { machine: PaxosStore, ...placement })),
  startOtherMachine: async (system, placement) =>
    open(await paxos.start(system, { machine: other.PaxosStore, ...placement })),
  attach: async (ctx) => open(await paxos.attach(ctx, { machine: PaxosStore })),
  operations: {
    ...storeWorkload.operations,
    snapshot: ({ handle, options }: PaxosCaller, member: string) => handle.group.takeSnapshot(member, options),
  },
  async operate(client, history) {
    if (client.choose('administration', 50) < 49) return await operateStore(client, history);
    return await client.call('snapshot', client.pick('member', client.processes));
  },
  finish: (client, history) => finishStore(client, history),
  sometimes: [...storeWorkload.sometimes, 'a watch reports changes'],
});
