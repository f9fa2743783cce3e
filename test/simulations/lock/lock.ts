/**
 * The shipped lock client on a Raft group, on one server and on a quorum of servers. Servers crash and restart. Clients
 * pause, lose their connections and send stale writes. All clocks drift.
 */

import { FencingGuard, LOCK_RULES, lockTable } from '@troupe/lock';
import { type AnyShape, ticks } from '@troupe/protocol';
import { machineOf } from '@troupe/raft';
import { memberMachine } from '@troupe/replication';
import { defineSimulation, type Simulation, type View } from '@troupe/sim';
import { type BackendName, type LockObserved, PROPERTIES, SITUATIONS } from './audit.ts';
import { type ClientParts, SAFETY_TICKS, SESSION_TICKS, useLocks } from './clients.ts';
import { raftOrServer, server, type Table } from './node.ts';
import { DRIFT_PER_MILLION } from './process.ts';

type LockView = View<AnyShape, LockObserved>;

/** The parts that injected bugs replace or wrap. */
export interface Parts extends ClientParts {
  readonly table: Table;
  readonly serverCore: typeof server;
}

const BACKENDS: readonly BackendName[] = ['a single server', 'a quorum', 'a Raft group'];

const CORRECT: Parts = {
  rules: LOCK_RULES,
  table: lockTable,
  serverCore: server,
  guard: () => new FencingGuard(),
  claimId: (client, number) => `${client}-${number}`,
  scheduler: (scheduler) => scheduler,
  server: (lockServer) => lockServer,
  backend: (backend) => backend,
};

/** Returns the simulation with some of its parts replaced. */
export function lockSimulation(replaced: Partial<Parts> = {}): Simulation<AnyShape, LockObserved> {
  const parts = { ...CORRECT, ...replaced };
  // The clients report to the observer's value, which each run creates before it starts its nodes and clients.
  let observed: LockObserved;
  return defineSimulation<AnyShape, LockObserved>({
    name: 'lock',
    core: raftOrServer(parts.serverCore(parts.table)),
    nodes: [3, 5],
    options(self, nodes, draw) {
      observed.backend = BACKENDS[draw('backend', BACKENDS.length)] as BackendName;
      if (observed.backend !== 'a Raft group') return null;
      const snapshotEntries = draw('log snapshots', 2) * 10;
      return { self, nodes, cluster: 'locks', electionTimeoutTicks: 50, heartbeatTicks: 20, snapshotEntries };
    },
    machine: () => machineOf(memberMachine(parts.table, { lifetimeTicks: ticks(SESSION_TICKS) })),
    faults: {
      links: { delayMax: ticks(10) },
      processes: { crashes: (nodes) => nodes, staysDown: () => 0, crashesInWrites: true },
      clocks: { driftPerMillion: DRIFT_PER_MILLION },
    },
    safetyTicks: SAFETY_TICKS,
    livenessTicks: 10_000,
    observer: {
      init() {
        observed = { backend: 'a single server', violations: new Map(), reached: new Set(), unfinished: -1 };
        return observed;
      },
      on() {},
    },
    clients: (world) => world.after(0, () => useLocks(world, observed, parts)),
    always: Object.fromEntries(
      Object.values(PROPERTIES).map((name) => [name, (view: LockView) => view.observed.violations.get(name) ?? true]),
    ),
    sometimes: Object.fromEntries(
      SITUATIONS.map((name) => [name, (view: LockView) => view.observed.reached.has(name)]),
    ),
    eventually: {
      'every client acquires and releases a lock': ({ observed: { unfinished } }) =>
        unfinished === 0 || `${unfinished} clients have not`,
    },
  });
}

/** The simulation of locks that `troupe sim lock` runs. */
export default lockSimulation();
