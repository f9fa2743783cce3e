/** A key-value store with small pages and a long history, in memory on each engine. */
import type { System } from 'troupe';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';

const machine = raft.keyValue({ answerMax: 100, changesMax: 100_000, changesBytesMax: 64 * 2 ** 20 });

export const OnRaft = raft.defineRaft(import.meta, 'OnRaft', machine);
export const OnPaxos = paxos.definePaxos(import.meta, 'OnPaxos', machine);
export const OnPbft = pbft.definePbft(import.meta, 'OnPbft', machine);

const options = { nodes: { a: 'main', b: 'main', c: 'main', d: 'main' }, storage: 'memory' } as const;

const STORES = {
  raft: async (system: System) => new raft.KeyValueStore(await raft.start(system, { ...options, machine: OnRaft })),
  paxos: async (system: System) => new paxos.KeyValueStore(await paxos.start(system, { ...options, machine: OnPaxos })),
  pbft: async (system: System) => new pbft.KeyValueStore(await pbft.start(system, { ...options, machine: OnPbft })),
};

/** The stores have the same methods, so Raft's type serves for all. */
export const storeOn = async (engine: keyof typeof STORES, system: System) =>
  (await STORES[engine](system)) as raft.KeyValueStore;
