/** Troupe's Raft as the peer of Paxos, and of PBFT, where it shows the cost of tolerating crashes only. */
import { createSystem } from 'troupe';
import { start } from 'troupe/raft';
import type { Bench } from '../harness/outcome.ts';
import { PAXOS_OUTSTANDING } from '../workloads/paxos.ts';
import { commandBench, PBFT_LOADS, type PbftLoad } from '../workloads/pbft.ts';
import { realStoreBenches } from '../workloads/real-store.ts';
import { tallyBench } from '../workloads/tally-machine.ts';
import { installedRuntime } from './installed-runtime.ts';
import type { Subject } from './subject.ts';
import { largeTable } from './troupe.large-table.ts';
import { BenchTally } from './troupe.raft.store.ts';
import { realStore } from './troupe.raft.ts';

const loads = PBFT_LOADS.filter(({ authentication, replicas }) => authentication === 'mac' && replicas === 4);

export const subjects: readonly Subject[] = [
  {
    name: 'raft',
    kind: 'peer',
    preload: installedRuntime,
    note: "Troupe's Raft on three threads, which also tolerates one fault, with the same machine, storage and commands",
    suites: {
      pbft: {
        ...Object.fromEntries(loads.map((load) => [load.name, () => commands(load)])),
        ...realStoreBenches(() => realStore(false)),
        'large-table': () => largeTable('raft'),
      },
      paxos: { 'commit-256': tally },
    },
  },
];

async function group() {
  const system = await createSystem({ nodes: 3, logLevel: 'error' });
  const handle = await start(system, { machine: BenchTally, nodes: system.nodes.slice(1), storage: 'memory' });
  return { propose: (command: string) => handle.propose(command), close: () => system[Symbol.asyncDispose]() };
}

async function commands(load: PbftLoad): Promise<Bench> {
  const { propose, close } = await group();
  return commandBench(load, [propose], close);
}

async function tally(): Promise<Bench> {
  const { propose, close } = await group();
  return { ...tallyBench(propose, PAXOS_OUTSTANDING), close };
}
