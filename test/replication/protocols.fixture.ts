/** One list machine under Raft, Paxos and PBFT, behind the interface that the three have in common. */
import type { System } from 'troupe';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';

type Query = 'all' | 'throw' | 'exit';

/** Version 2 stores upper case. The ballast makes a snapshot several chunks long. */
const list = (version: 1 | 2): raft.StateMachine<string[], string, Query, number, string[]> => ({
  version: `${version}`,
  create: () => [],
  apply(items, item) {
    if (item === 'exit') process.exit(1);
    return items.push(version === 1 ? item : item.toUpperCase());
  },
  query(items, query) {
    if (query === 'throw') throw new Error('a bug in query');
    if (query === 'exit') process.exit(1);
    return items;
  },
  snapshot: (items) => raft.plainToBytes([items, new Uint8Array(24 * CHUNK_BYTES)]),
  restore: (data) => (raft.plainFromBytes(data) as [string[]])[0],
});

const CHUNK_BYTES = 1_024;
const RAFT = { raft: { snapshotEntries: 8, retainedEntries: 0, snapshotChunkBytes: CHUNK_BYTES } };
const PAXOS = { paxos: { snapshotSlots: 8, chunkBytes: CHUNK_BYTES } };
const PBFT = { pbft: { checkpointInterval: 8, chunkBytes: CHUNK_BYTES } };

export const RaftList1 = raft.defineRaft(import.meta, 'RaftList1', list(1), RAFT);
export const RaftList2 = raft.defineRaft(import.meta, 'RaftList2', list(2), RAFT);
export const PaxosList1 = paxos.definePaxos(import.meta, 'PaxosList1', list(1), PAXOS);
export const PaxosList2 = paxos.definePaxos(import.meta, 'PaxosList2', list(2), PAXOS);
/** These differ from version 1 only in their label, so they are no edit, and can run beside it. */
export const RaftRelabelled = raft.defineRaft(import.meta, 'RaftRelabelled', { ...list(1), version: '2' }, RAFT);
export const PaxosRelabelled = paxos.definePaxos(import.meta, 'PaxosRelabelled', { ...list(1), version: '2' }, PAXOS);
export const PbftList1 = pbft.definePbft(import.meta, 'PbftList1', list(1), PBFT);
export const PbftList2 = pbft.definePbft(import.meta, 'PbftList2', list(2), PBFT);

type Options = raft.RequestOptions;

/** What a program may use without knowing the protocol. */
export interface Handle {
  readonly leader: string | null;
  propose(command: string, options?: Options): Promise<number>;
  read(query: Query, options?: Options & { readonly consistency?: 'linearizable' | 'stale' }): Promise<string[]>;
  follow(query: () => Query): AsyncGenerator<string[], void>;
  status(): Promise<ReadonlyMap<string, object>>;
  watch(listener: (event: { readonly node: string; readonly indication: { readonly kind: string } }) => void): unknown;
  takeSnapshot?(member: string): Promise<unknown>;
  close(): Promise<void>;
}

export interface Protocol {
  readonly members: readonly string[];
  /** The field of a status that counts applied log positions. */
  readonly position: string;
  /** The indication of a new leader. */
  readonly leaderEvent: string;
  start(system: System, version: 1 | 2 | 'relabelled', acceptMachine: boolean): Promise<Handle>;
}

const THREE = ['a', 'b', 'c'];
const FOUR = [...THREE, 'd'];
const keys = pbft.generateKeys({ nodes: FOUR });
const common = { name: 'list', storage: { directory: './data', create: true } };

export const protocols: Readonly<Record<string, Protocol>> = {
  raft: {
    members: THREE,
    position: 'lastApplied',
    leaderEvent: 'leader-changed',
    start: (system, version, acceptMachine) =>
      raft.start(system, {
        ...common,
        machine: { 1: RaftList1, 2: RaftList2, relabelled: RaftRelabelled }[version],
        processes: THREE,
        acceptMachine,
      }),
  },
  paxos: {
    members: THREE,
    position: 'chosen',
    leaderEvent: 'leader-changed',
    start: (system, version, acceptMachine) =>
      paxos.start(system, {
        ...common,
        machine: { 1: PaxosList1, 2: PaxosList2, relabelled: PaxosRelabelled }[version],
        processes: THREE,
        acceptMachine,
      }),
  },
  pbft: {
    members: FOUR,
    position: 'lastExecuted',
    leaderEvent: 'view-changed',
    start: (system, version, acceptMachine) =>
      pbft.start(system, {
        ...common,
        machine: version === 1 ? PbftList1 : PbftList2,
        processes: FOUR,
        keys,
        acceptMachine,
      }),
  },
};
