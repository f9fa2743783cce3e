import { cost, rate, type Workload } from './workload.ts';

export const NODES_STARTED = 8;

/** The cost of an actor and of a node. */
export const SPAWN: readonly Workload[] = [
  {
    name: 'create',
    about: 'Spawns actors that each handle one message and stop.',
    results: [rate('create', 'actors/s')],
    count: 200_000,
    limit: 'limit:array-queue',
  },
  {
    name: 'idle-actor-bytes',
    about: 'The heap used by an idle actor whose state is one number.',
    results: [cost('idle-actor-bytes', 'bytes')],
    count: 10_000,
    fixed: true,
    limit: 'limit:array-queue',
  },
  {
    name: 'node-start',
    about: `The time to start ${NODES_STARTED} nodes (threads) until all are ready.`,
    results: [cost('node-start', 'ms')],
    count: NODES_STARTED,
    fixed: true,
  },
  {
    name: 'node-start-one',
    about: 'The time to start one node (thread) until it is ready.',
    results: [cost('node-start-one', 'ms')],
    count: 1,
    fixed: true,
  },
];
