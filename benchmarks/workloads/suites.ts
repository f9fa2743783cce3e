import { CHECK } from './check.ts';
import { CLOCKS } from './clocks.ts';
import { CLUSTER } from './cluster.ts';
import { CODEC } from './codec.ts';
import { COMMIT } from './commit.ts';
import { DHT } from './dht.ts';
import { ENTITIES } from './entities.ts';
import { HASH_RING } from './hash-ring.ts';
import { IDLE } from './idle.ts';
import { LOCAL } from './local.ts';
import { LOCK } from './lock.ts';
import { MEMBERSHIP } from './membership.ts';
import { PAXOS } from './paxos.ts';
import { PAYLOADS } from './payloads.ts';
import { PBFT } from './pbft.ts';
import { QUEUE } from './queue.ts';
import { RAFT } from './raft.ts';
import { SAGA } from './saga.ts';
import { SAVINA } from './savina.ts';
import { SIM } from './sim.ts';
import { SNAPSHOT } from './snapshot.ts';
import { SPAWN } from './spawn.ts';
import { STORAGE } from './storage.ts';
import { TASKS } from './tasks.ts';
import { THREADS } from './threads.ts';
import { WORKFLOW } from './workflow.ts';
import type { SuiteName, Workload } from './workload.ts';

/** Every suite, in the order in which they run. */
export const SUITES: Readonly<Record<SuiteName, readonly Workload[]>> = {
  local: LOCAL,
  spawn: SPAWN,
  threads: THREADS,
  tasks: TASKS,
  payloads: PAYLOADS,
  codec: CODEC,
  savina: SAVINA,
  sim: SIM,
  check: CHECK,
  clocks: CLOCKS,
  snapshot: SNAPSHOT,
  storage: STORAGE,
  raft: RAFT,
  pbft: PBFT,
  dht: DHT,
  'hash-ring': HASH_RING,
  membership: MEMBERSHIP,
  paxos: PAXOS,
  lock: LOCK,
  saga: SAGA,
  commit: COMMIT,
  cluster: CLUSTER,
  workflow: WORKFLOW,
  entities: ENTITIES,
  queue: QUEUE,
  idle: IDLE,
};

export const SUITE_NAMES = Object.keys(SUITES) as readonly SuiteName[];

export function findWorkload(suite: SuiteName, name: string): Workload {
  const workload = SUITES[suite].find((candidate) => candidate.name === name);
  if (workload === undefined) throw new Error(`Expected a workload of suite ${suite}, got ${name}`);
  return workload;
}
