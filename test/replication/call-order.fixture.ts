/** A ledger whose results depend on the order of its calls, and a key-value store, on Raft, Paxos and PBFT. */
import { deriveKeys } from '@troupe/pbft/internal';
import type { System } from 'troupe';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';

/** The id of a call. A short string and a record are encoded in different ways. */
export type Command = string | { readonly id: number; readonly padding: Uint8Array };

export const ledger = {
  create: () => ({ ids: [] as number[], checksum: 0 }),
  apply(state: { ids: number[]; checksum: number }, command: Command): number {
    const id = typeof command === 'string' ? Number(command) : command.id;
    state.ids.push(id);
    return (state.checksum = (state.checksum * 31 + id) % 1_000_003);
  },
  query: (state: { ids: number[] }, _query: null): number[] => state.ids,
};

export const OnRaft = raft.defineRaft(import.meta, 'OnRaft', ledger, { raft: { snapshotEntries: 64 } });
export const OnPaxos = paxos.definePaxos(import.meta, 'OnPaxos', ledger, { paxos: { snapshotSlots: 64 } });
export const OnPbft = pbft.definePbft(import.meta, 'OnPbft', ledger, { pbft: { checkpointInterval: 16 } });

export const StoreOnRaft = raft.defineRaft(import.meta, 'StoreOnRaft', raft.keyValue());
export const StoreOnPaxos = paxos.definePaxos(import.meta, 'StoreOnPaxos', raft.keyValue());
export const StoreOnPbft = pbft.definePbft(import.meta, 'StoreOnPbft', raft.keyValue());

/** The calls that the three handles share, and Raft's transfer. */
export type Handle = Pick<RaftHandle, 'leader' | 'propose' | 'read' | 'follow' | 'replaceMember'> &
  Partial<Pick<RaftHandle, 'transferLeadership'>>;
type RaftHandle = raft.RaftHandle<Command, null, number, number[]>;

const storage = { directory: 'data', create: true };

export const MEMBERS = { raft: [...'abc'], paxos: [...'abc'], pbft: [...'abcd'] };

export const start: Record<keyof typeof MEMBERS, (system: System) => Promise<Handle>> = {
  raft: (system) => raft.start(system, { machine: OnRaft, nodes: MEMBERS.raft, storage }),
  paxos: (system) => paxos.start(system, { machine: OnPaxos, nodes: MEMBERS.paxos, storage }),
  pbft(system) {
    const keys = deriveKeys({ nodes: MEMBERS.pbft }, 'test');
    return pbft.start(system, { machine: OnPbft, nodes: MEMBERS.pbft, storage, keys, authentication: 'mac' });
  },
};

/** The stores have the same methods, so Raft's type serves for all. */
export async function startStore(protocol: keyof typeof MEMBERS, system: System): Promise<raft.KeyValueStore> {
  const options = { nodes: MEMBERS[protocol], storage };
  if (protocol === 'raft')
    return new raft.KeyValueStore(await raft.start(system, { ...options, machine: StoreOnRaft }));
  if (protocol === 'paxos')
    return new paxos.KeyValueStore(await paxos.start(system, { ...options, machine: StoreOnPaxos })) as never;
  const keys = deriveKeys({ nodes: options.nodes }, 'test');
  const handle = await pbft.start(system, { ...options, machine: StoreOnPbft, keys, authentication: 'mac' });
  return new pbft.KeyValueStore(handle) as never;
}
