/**
 * The transaction services with two-phase commit, under loss, partitions, crashes, pauses and failing disks. Two
 * coordinators share a decision log, two store groups and two participants with hooks. In some runs, the first
 * coordinator never returns from a crash.
 */
import { type AnyShape, type NodeId, type Ticks, ticks } from '@troupe/protocol';
import { isStrictlySerializable } from '@troupe/replication/sim';
import type { Simulation, View } from '@troupe/sim';
import { runClients, type Workload } from './transaction/clients.ts';
import { LOG, machineOf, nodeCore, PARTS, type Parts, roleOf } from './transaction/nodes.ts';
import { observer, type TransactionsObserved } from './transaction/observer.ts';

type TransactionView = View<AnyShape, TransactionsObserved>;
/** A simulation of transactions over several stores. */
export type TransactionSimulation = Simulation<AnyShape, TransactionsObserved>;

const SAFETY_TICKS = 800;
const PROPERTIES = ['atomicity', 'validity', 'prepare is called at most once'] as const;
const CONDITIONS = ['commit', 'unknown', 'abort by vote', 'abort by timeout', 'recovering', 'cancel'];
const TWO_PHASE_CONDITIONS = [...CONDITIONS, 'abort by overloaded', 'an early no vote'];

/** Creates the simulation of transactions for one commit protocol. */
export function transactionSimulation(
  parts: Parts,
  { protocol, stores }: Omit<Workload, 'endsAt'> = { protocol: 'two-phase', stores: ['n4', 'n5'] as NodeId[] },
): TransactionSimulation {
  const conditions = protocol === 'two-phase' ? TWO_PHASE_CONDITIONS : CONDITIONS;
  return {
    name: 'transaction',
    core: nodeCore(parts),
    nodes: 7,
    options: (self, _nodes, draw) => ({
      self,
      role: roleOf(self, stores),
      staysDown: draw('the first coordinator stays down', 2) === 1 && self === 'n1',
      log: LOG,
      retryTicks: ticks(30),
      scanTicks: ticks(80),
      abandonedBelow: 0,
      backlogMax: self === 'n1' ? 1 : 4,
    }),
    machine: (self) => machineOf((self === LOG ? parts.log : parts.store) as never),
    faults: {
      links: { delayMax: 50 as Ticks },
      processes: { crashes: (nodes) => nodes, staysDown: () => 0, crashesInWrites: true },
      disks: { delayMax: 10 as Ticks, failurePerMille: 50 },
    },
    safetyTicks: SAFETY_TICKS,
    livenessTicks: 3_000,
    clients: (world) => runClients(world, { protocol, stores, endsAt: SAFETY_TICKS }),
    observer,
    always: {
      ...Object.fromEntries(
        PROPERTIES.map((name) => [name, ({ observed }: TransactionView) => observed.broken.get(name) ?? true]),
      ),
      'the history is strictly serializable': ({ observed }) => isStrictlySerializable(observed.history),
    },
    sometimes: Object.fromEntries(
      conditions.map((name) => [name, ({ observed }: TransactionView) => observed.reached.has(name)]),
    ),
    eventually: { 'every transaction is resolved and forgotten': isResolved },
  };
}

/** The simulation that `troupe sim transaction` runs. */
export default transactionSimulation(PARTS);

function isResolved({ nodes, observed: { history, open, resources } }: TransactionView): true | string {
  if (history === undefined) return 'some client has not committed since the faults ended';
  if (open.size > 0) return `the log still has the open transactions ${[...open].join(', ')}`;
  for (const [key, state] of resources) if (state !== 'resolved') return `${key} is still ${state}`;
  // A coordinator sends the horizon to the participants that it has used since it started.
  const known: Map<NodeId, string> = nodes[1]?.state.inner.horizons;
  const keeper = nodes.find(({ id, state }) => known.has(id) && state.inner.transactions?.size > 0);
  return keeper === undefined || `${keeper.id} still has records of finished transactions`;
}
