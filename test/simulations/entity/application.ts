/** The start-up code of the simulated processes, and the deployments that a run chooses from. */
import type { System } from '@troupe/actors';
import { type Entities, startEntities } from '@troupe/entity';
import { nats } from '@troupe/nats';
import type { SimulatedProcess } from '@troupe/sim';
import { createSystem } from '@troupe/threads';
import { Account, Journal, Tally, Witness, type WitnessRef } from './definitions.ts';
import type { Run } from './run.ts';

export interface Deployment {
  readonly name: string;
  readonly processes: readonly string[];
  readonly isCluster: boolean;
  /** A `shared` store is one memory store outside the processes, as a database would be. */
  readonly store: 'directory' | 'raft' | 'shared';
}

const SINGLE: Deployment = {
  name: 'one process with a directory',
  processes: ['a'],
  isCluster: false,
  store: 'directory',
};

/** The cheapest deployment comes up most often. */
export const DEPLOYMENTS: readonly Deployment[] = [
  SINGLE,
  SINGLE,
  SINGLE,
  { name: 'two systems on one store', processes: ['a', 'b'], isCluster: false, store: 'shared' },
  { name: 'a cluster on a shared store', processes: ['a', 'b'], isCluster: true, store: 'shared' },
  { name: 'a cluster on a Raft store', processes: ['a', 'b', 'c'], isCluster: true, store: 'raft' },
];

/** What a process offers to clients. */
export interface Application {
  readonly system: System;
  readonly entities: Entities;
  readonly witness: WitnessRef;
}

/** Shorter than the defaults, so that a short fault also evicts a process. */
const CLUSTER = { servers: '127.0.0.1:4222', name: 'entity', peerTimeout: 1_000, evictAfter: 1_500 } as const;

export async function main({ name, observed: run }: SimulatedProcess<Run>): Promise<Application> {
  const { deployment, workers, activeMax } = run;
  const system = await createSystem({
    nodes: workers === 0 ? 'inline' : workers,
    askTimeout: 2_000,
    ...(deployment.isCluster && { cluster: nats({ ...CLUSTER, process: name }), definitions: { Witness } }),
  });
  const entities = await startEntities(system, {
    entities: [Journal, Account, Tally],
    activeMax,
    storage: deployment.store === 'shared' ? run.sharedStore : { directory: 'data' },
    ...(deployment.store === 'raft' && { processes: deployment.processes }),
  });
  return { system, entities, witness: await system.spawn(Witness, undefined, { node: 'main' }) };
}
