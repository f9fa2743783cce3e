/** A PBFT key-value store with four correct replicas. A seed may shorten the default checkpoint interval. */
import { deriveKeys } from '@troupe/pbft/internal';
import * as pbft from '@troupe/pbft/service';
import { defineWorkload, THREE } from '../workload.ts';
import * as other from './other-machines.ts';
import { storeWorkload } from './replicated-store.ts';

export const PbftStore = pbft.definePbft(import.meta, 'PbftStore', pbft.keyValue(), {
  pbft: { chunkBytes: 32 * 1024 },
});

const REPLICAS = [...THREE, 'd'];
const open = (group: pbft.KeyValueHandle) => ({ group, store: new pbft.KeyValueStore(group) });
const bootstrap = (directory: string, member: string): Promise<void> =>
  pbft.bootstrap({ directory, name: 'PbftStore', nodes: [member] });

export const pbftWorkload = defineWorkload({
  ...storeWorkload,
  name: 'pbft',
  processes: REPLICAS,
  repairsOlderCopy: true,
  bootstrap,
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

const PARTY_KEYS = deriveKeys({ nodes: REPLICAS, clients: ['client'] }, 'simulation');
const roster = pbft.createRoster([
  ...PARTY_KEYS.replicas.map((each) => ({ ...each, address: `${each.name}:7400` })),
  ...PARTY_KEYS.clients,
]);
const partyOptions = (party: string | undefined) => ({
  machine: PbftStore,
  roster,
  key: PARTY_KEYS.privateKeys.find(({ name }) => name === party) as pbft.NamedKeys,
});

/** The same store between parties, which use their own links and not the cluster. */
export const partiesWorkload = defineWorkload({
  ...storeWorkload,
  name: 'pbft parties',
  processes: REPLICAS,
  needsProcesses: true,
  bootstrap,
  async start(system, { storage }, { node, authentication }) {
    const party = partyOptions(system.cluster?.process);
    return open(await pbft.start(system, { ...party, listen: '0.0.0.0:7400', node, storage, authentication }));
  },
  attach: async (ctx, { authentication }) =>
    open(await pbft.attach(ctx, { ...partyOptions('client'), authentication })),
});
