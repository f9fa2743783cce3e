/** Troupe across processes, with default options. Each process runs its actors on its main thread. */
import { createSystem, type RefOf, type System } from 'troupe';
import { nats } from 'troupe/nats';
import { attach, defineRaft, keyValue } from 'troupe/raft';
import type { Bench } from '../harness/outcome.ts';
import { startServers } from '../peers/nats/processes.ts';
import { compilePuts } from '../workloads/raft.ts';
import { askBench } from '../workloads/round-trips.ts';
import { scratch } from '../workloads/storage.ts';
import type { Prepare } from './subject.ts';
import { Echo } from './troupe.actors.ts';
import { put, puts } from './troupe.raft.ts';

export const cluster: Readonly<Record<string, Prepare>> = {
  'ask-1': () => asks(1),
  'ask-256': () => asks(256),
  'raft-put-256': () => putsOnDisk(256),
  'entity-fail-over': async () => (await import('./troupe.cluster.fail-over.ts')).entityFailOver(),
};

export const ClusterStore = defineRaft(import.meta, 'ClusterStore', keyValue());
export const MEMBERS = ['a', 'b', 'c'];
const SERVER = new URL('./troupe.cluster.server.ts', import.meta.url);

export function joinCluster(servers: string, name: string): Promise<System> {
  const cluster = nats({ servers, name: 'bench', process: name });
  return createSystem({ definitions: [Echo], cluster, logLevel: 'error' });
}

async function asks(inFlight: number): Promise<Bench> {
  const servers = await startServers(SERVER, [['server']]);
  const system = await joinCluster(servers.url, 'client');
  const echo = (await system.find(Echo))[0] as RefOf<typeof Echo>;
  return askBench(
    {
      ask: (n) => echo.ask.number(n),
      async close() {
        await system[Symbol.asyncDispose]();
        await servers.close();
      },
    },
    inFlight,
  );
}

async function putsOnDisk(outstanding: number): Promise<Bench> {
  const { folder, remove } = scratch();
  const servers = await startServers(
    SERVER,
    MEMBERS.map((name) => [name, folder]),
  );
  const system = await joinCluster(servers.url, 'client');
  const handle = await attach(system, { machine: ClusterStore });
  await put(handle, 0);
  return {
    ...puts({ handle }, outstanding),
    settle: (milliseconds) => compilePuts((atOnce) => puts({ handle }, atOnce), milliseconds),
    async close() {
      await system[Symbol.asyncDispose]();
      await servers.close();
      remove();
    },
  };
}
