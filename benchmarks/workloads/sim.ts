import { rate, type Workload } from './workload.ts';

/** Nodes of each simulated system. */
export const SIMULATED_NODES = 5;

/** The size of the published two-phase commit specification. */
export const RESOURCE_MANAGERS = 7;

/** The speed of the simulator and the explorer. */
export const SIM: readonly Workload[] = [
  {
    name: 'events',
    about: `Simulated events of a trivial protocol on ${SIMULATED_NODES} nodes, with delays, loss, duplicates, partitions, crashes, pauses and clock drift.`,
    results: [rate('events', 'events/s')],
    count: 4_000_000,
    limit: 'limit:event-loop',
  },
  {
    name: 'actors-sync',
    about: `Simulated messages between ${SIMULATED_NODES} actors with synchronous handlers, one per node, with delays, pauses and slow nodes.`,
    results: [rate('actors-sync', 'messages/s')],
    count: 200_000,
    limit: 'limit:event-loop',
  },
  {
    name: 'actors-async',
    about: 'Simulated messages between actors with async handlers, which continue on the real event loop.',
    results: [rate('actors-async', 'messages/s')],
    count: 50_000,
    limit: 'limit:event-loop',
  },
  {
    name: 'heartbeats',
    about: `Simulated seconds of a leader sending heartbeats to ${SIMULATED_NODES - 1} followers, which reply and reset their election timers.`,
    results: [rate('heartbeats', 'simulated s/s')],
    count: 20_000,
  },
  {
    name: 'explore-2pc',
    about: `Explores every state of the two-phase commit specification with ${RESOURCE_MANAGERS} resource managers (9 transitions per state).`,
    results: [rate('explore-2pc', 'states/s')],
    count: 296_448,
  },
  {
    name: 'explore-2pc-core',
    about:
      'Explores every state of the two-phase commit core with 3 nodes, one crash and restart, and all votes (6 transitions per state).',
    results: [rate('explore-2pc-core', 'states/s')],
    count: 631_663,
  },
];
