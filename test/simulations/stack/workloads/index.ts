import type { Workload } from '../workload.ts';
import { cacheWorkload } from './cache.ts';
import { commitWorkload } from './commit.ts';
import { dhtWorkload } from './dht.ts';
import { entityWorkload } from './entity.ts';
import { lockWorkload } from './lock.ts';
import { membershipWorkload } from './membership.ts';
import { ownServiceWorkload } from './own-service.ts';
import { paxosWorkload } from './paxos.ts';
import { partiesWorkload, pbftWorkload } from './pbft.ts';
import { queueWorkload } from './queue.ts';
import { raftWorkload } from './raft.ts';
import { sagaWorkload } from './saga.ts';
import { setWorkloads } from './sets.ts';
import { stalledConsumerWorkload } from './stalled-consumer.ts';
import { transactionWorkload } from './transaction.ts';
import { workflowWorkload } from './workflow.ts';

/** The services from which each seed chooses. */
export const WORKLOADS: readonly Workload[] = [
  raftWorkload,
  entityWorkload,
  lockWorkload,
  sagaWorkload,
  transactionWorkload,
  dhtWorkload,
  paxosWorkload,
  pbftWorkload,
  cacheWorkload,
  membershipWorkload,
  workflowWorkload,
  commitWorkload,
  stalledConsumerWorkload,
  queueWorkload,
  ownServiceWorkload,
];

/** Also has the services that only `replacement` runs. */
export const ALL_WORKLOADS: readonly Workload[] = [...WORKLOADS, partiesWorkload, ...setWorkloads];
