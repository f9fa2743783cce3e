/** A machine on Raft, Paxos and PBFT, whose methods a test replaces between two starts. */
import { createSystem } from 'troupe';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import { replicas } from '../simulate.ts';

// biome-ignore lint/suspicious/noExplicitAny: each test has its own state.
export type Machine = raft.StateMachine<any, number, null, unknown, unknown>;

const MEMBERS = ['a', 'b', 'c', 'd'];
const keys = pbft.generateKeys({ nodes: MEMBERS });
const machine = { create() {}, apply() {}, query() {}, snapshot() {}, restore() {} } as unknown as Machine;

export const OnRaft = raft.defineRaft(import.meta, 'OnRaft', machine);
export const OnPaxos = paxos.definePaxos(import.meta, 'OnPaxos', machine);
export const OnPbft = pbft.definePbft(import.meta, 'OnPbft', machine);

export const ENGINES = ['raft', 'paxos', 'pbft'] as const;

export const mainOf = (engine: (typeof ENGINES)[number], methods: Machine) => async () => {
  Object.assign(machine, methods);
  const system = await createSystem();
  const options = { nodes: replicas(MEMBERS, 'main'), storage: { directory: '/data', create: true } };
  const start = {
    raft: () => raft.start(system, { ...options, machine: OnRaft }),
    paxos: () => paxos.start(system, { ...options, machine: OnPaxos }),
    pbft: () => pbft.start(system, { ...options, machine: OnPbft, keys }),
  };
  const handle: { propose(command: number): Promise<unknown>; read(query: null): Promise<unknown> } =
    await start[engine]();
  return { system, handle };
};
