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
    name: 'stop-on-threads',
    about: 'Spawns actors on two worker threads and then shuts the system down. Both times are measured in one run.',
    results: [cost('stop-per-spawn', 'ratio'), cost('stop-on-threads', 'ms'), cost('spawn-on-threads', 'ms')],
    count: 100_000,
    fixed: true,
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
  {
    name: 'first-reply',
    about: 'The time from the start of a process that imports the package until one worker thread has replied.',
    results: [cost('first-reply', 'ms')],
    count: 1,
    fixed: true,
  },
];
