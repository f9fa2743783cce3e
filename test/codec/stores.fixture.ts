/** Starts the groups of `fixtures/paths.ts`. The protocols have the same methods, so Raft's types serve for all. */
import type { System } from 'troupe';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import { keys } from '../compose/fixtures/accounts.ts';
import * as fixtures from './fixtures/paths.ts';

interface Placement {
  readonly nodes: Readonly<Record<string, string>>;
  readonly storage: 'memory' | { readonly directory: string; readonly create: boolean };
}

type Start<Handle> = (system: System, placement: Placement) => Promise<Handle>;
type Machine = raft.RaftHandle<[number, unknown], number | [unknown], unknown, unknown>;

const onRaft =
  (machine: typeof fixtures.StoreOnRaft): Start<raft.KeyValueStore> =>
  async (system, placement) =>
    new raft.KeyValueStore(await raft.start(system, { ...placement, machine }));
const onPbft =
  (machine: typeof fixtures.StoreOnPbft): Start<raft.KeyValueStore> =>
  async (system, placement) =>
    new pbft.KeyValueStore(await pbft.start(system, { ...placement, keys, machine })) as never;

export const STORES: Readonly<Record<string, Start<raft.KeyValueStore>>> = {
  raft: onRaft(fixtures.StoreOnRaft),
  paxos: async (system, placement) =>
    new paxos.KeyValueStore(await paxos.start(system, { ...placement, machine: fixtures.StoreOnPaxos })) as never,
  pbft: onPbft(fixtures.StoreOnPbft),
};

export const WRAPPED_STORES: Readonly<Record<string, Start<raft.KeyValueStore>>> = {
  raft: onRaft(fixtures.WrappedOnRaft),
  pbft: onPbft(fixtures.WrappedOnPbft),
};

export const MACHINES: Readonly<Record<string, Start<Machine>>> = {
  raft: (system, placement) => raft.start(system, { ...placement, machine: fixtures.MachineOnRaft }),
  paxos: (system, placement) => paxos.start(system, { ...placement, machine: fixtures.MachineOnPaxos }) as never,
  pbft: (system, placement) => pbft.start(system, { ...placement, keys, machine: fixtures.MachineOnPbft }) as never,
};
