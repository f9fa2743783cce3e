/** Troupe's Raft as the peer of PBFT: the cost of tolerating crashes only. */
import { createSystem } from 'troupe';
import { start } from 'troupe/raft';
import type { Bench } from '../harness/outcome.ts';
import { commandBench, PBFT_LOADS, type PbftLoad } from '../workloads/pbft.ts';
import { installedRuntime } from './installed-runtime.ts';
import type { Subject } from './subject.ts';
import { BenchTally } from './troupe.raft.store.ts';

const loads = PBFT_LOADS.filter(({ authentication, replicas }) => authentication === 'mac' && replicas === 4);

export const subjects: readonly Subject[] = [
  {
    name: 'raft',
    kind: 'peer',
    preload: installedRuntime,
    note: "Troupe's Raft in memory on three threads, which also tolerates one fault, with the same machine and commands",
    suites: { pbft: Object.fromEntries(loads.map((load) => [load.name, () => commands(load)])) },
  },
];

async function commands(load: PbftLoad): Promise<Bench> {
  const system = await createSystem({ nodes: 3, logLevel: 'error' });
  const handle = await start(system, { machine: BenchTally, nodes: system.nodes.slice(1), storage: 'memory' });
  return commandBench(load, [(command) => handle.propose(command)], () => system[Symbol.asyncDispose]());
}
