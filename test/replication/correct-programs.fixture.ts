/** Runs a machine or a table on each protocol, with all members on the threads of one simulated process. */
import { deriveKeys } from '@troupe/pbft/internal';
import { createSystem, type System } from 'troupe';
import { durableCausal, durableFifo } from 'troupe/broadcast';
import { defineReplicated, replicated } from 'troupe/compose';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';

// biome-ignore lint/suspicious/noExplicitAny: the programs have different states, and the services different types.
export type Any = any;

export interface Program {
  create(): Any;
  apply(state: Any, amount: number): unknown;
  query(state: Any, key: number): unknown;
  snapshot?(state: Any): Uint8Array;
  restore?(data: Uint8Array): Any;
}

export interface Application {
  readonly system: System;
  readonly handle: Any;
  write(amount: number): Promise<unknown>;
  read(key: number): Promise<unknown>;
}

/** The batches or entries between two snapshots. */
export const INTERVAL = 8;

const SETTINGS: Any = {
  raft: { raft: { snapshotEntries: INTERVAL, retainedEntries: 0 } },
  paxos: { paxos: { snapshotSlots: INTERVAL } },
  pbft: { pbft: { checkpointInterval: INTERVAL } },
};
const MACHINES: Any = {
  raft: [raft.start, raft.defineRaft],
  paxos: [paxos.start, paxos.definePaxos],
  pbft: [pbft.start, pbft.definePbft],
};
const BROADCASTS: Any = { 'total order': () => undefined, causal: durableCausal, fifo: durableFifo };
const PATIENT = { timeout: 30_000 };
const keys = deriveKeys({ nodes: [...'abcd'] }, 'test');
let definitions = 0;

/** @param engine such as `a machine on pbft` or `a table on causal` */
export function mainOf(
  engine: string,
  program: Program,
  settings?: { replayLog: boolean },
): () => Promise<Application> {
  const [kind, name] = engine.split(' on ') as [string, string];
  const meta = { url: `${import.meta.url}?${definitions++}` };
  const nodes = [...(name === 'pbft' ? 'abcd' : 'abc')];
  const storage = { directory: '/data', create: true, ...settings };
  const options = { nodes, storage, ...(name === 'pbft' && { keys, authentication: 'mac' }) };
  if (kind === 'a machine') {
    const [start, define] = MACHINES[name];
    const machine = define(meta, 'Group', program, SETTINGS[name]);
    return async () => {
      const system = await createSystem({ nodes });
      const handle = await start(system, { ...options, machine });
      return { system, handle, write: (n) => handle.propose(n, PATIENT), read: (key) => handle.read(key, PATIENT) };
    };
  }
  const { create: init, apply: write, query: read } = program;
  const table = replicated({ init, on: { write }, reads: { read } }, BROADCASTS[name]?.());
  const Table = (defineReplicated as Any)(
    meta,
    'Group',
    table,
    name in BROADCASTS ? 'broadcast' : name,
    SETTINGS[name],
  );
  return async () => {
    const system = await createSystem({ nodes });
    const handle = await Table.start(system, options);
    return { system, handle, write: (n) => handle.ask.write(n, PATIENT), read: (key) => handle.ask.read(key, PATIENT) };
  };
}
