/** Troupe's Multi-Paxos on three worker threads, with default options. The client runs on the calling thread. */
import { createSystem } from 'troupe';
import { start } from 'troupe/paxos';
import { PAXOS_OUTSTANDING } from '../workloads/paxos.ts';
import { tallyBench } from '../workloads/tally-machine.ts';
import type { Prepare } from './subject.ts';
import { memberChange } from './troupe.member-change.ts';
import { PaxosTally } from './troupe.paxos.machines.ts';

export const paxos: Readonly<Record<string, Prepare>> = {
  async 'commit-256'() {
    const system = await createSystem({ nodes: 3, logLevel: 'error' });
    const handle = await start(system, { machine: PaxosTally, nodes: system.nodes.slice(1), storage: 'memory' });
    const bench = tallyBench((command) => handle.propose(command), PAXOS_OUTSTANDING);
    return { ...bench, close: () => system[Symbol.asyncDispose]() };
  },
  'member-change': () => memberChange('paxos'),
};
