/** A key-value store on each engine, with one member in each of four simulated processes. */
import { deriveKeys } from '@troupe/pbft/internal';
import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';

export const OnRaft = raft.defineRaft(import.meta, 'OnRaft', raft.keyValue(), { raft: { snapshotEntries: 8 } });
export const OnPaxos = paxos.definePaxos(import.meta, 'OnPaxos', paxos.keyValue(), { paxos: { snapshotSlots: 8 } });
export const OnPbft = pbft.definePbft(import.meta, 'OnPbft', pbft.keyValue(), { pbft: { checkpointInterval: 8 } });

export const HISTORY = 64;
const short = raft.keyValue({ changesMax: HISTORY, answerMax: 16 });
export const ShortOnRaft = raft.defineRaft(import.meta, 'ShortOnRaft', short);
export const ShortOnPaxos = paxos.definePaxos(import.meta, 'ShortOnPaxos', short);
export const ShortOnPbft = pbft.definePbft(import.meta, 'ShortOnPbft', short);

export const processes = [...'abcd'];
const keys = deriveKeys({ nodes: processes }, 'test');
const roster = pbft.createRoster(keys.replicas.map((each) => ({ ...each, address: `${each.name}:7400` })));
const storage = { directory: '/data', create: true };

const join = (process: string) =>
  createSystem({ cluster: nats({ servers: 'nats://127.0.0.1', name: 'test', process }) });

const STORES = {
  raft: async (name: string, isShort: boolean) =>
    new raft.KeyValueStore(
      await raft.start(await join(name), { machine: isShort ? ShortOnRaft : OnRaft, processes, storage }),
    ),
  paxos: async (name: string, isShort: boolean) =>
    new paxos.KeyValueStore(
      await paxos.start(await join(name), { machine: isShort ? ShortOnPaxos : OnPaxos, processes, storage }),
    ),
  async pbft(name: string, isShort: boolean) {
    const key = keys.privateKeys[processes.indexOf(name)] as pbft.NamedKeys;
    const system = await createSystem();
    return new pbft.KeyValueStore(
      await pbft.start(system, { machine: isShort ? ShortOnPbft : OnPbft, roster, key, storage }),
    );
  },
};

export type Engine = keyof typeof STORES;

/** Returns the start-up code of a process. The stores have the same methods, so Raft's type serves for all. */
export const mainOf =
  (engine: Engine, { hasShortHistory = false } = {}) =>
  async ({ name }: { name: string }) =>
    (await STORES[engine](name, hasShortHistory)) as raft.KeyValueStore;
