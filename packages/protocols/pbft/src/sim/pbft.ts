/**
 * PBFT with up to f Byzantine replicas and a faulty client, combined with crashes, failing disks, partitions and loss.
 * The Byzantine replicas keep misbehaving after the other faults end.
 */

import type { Ticks } from '@troupe/protocol';
import { defineSimulation, type Properties, type View } from '@troupe/sim';
import { windowMax, windowStart } from '../core/state.ts';
import { startClients } from './clients.ts';
import { exploration } from './exploration.ts';
import { simulatedMachine } from './machine.ts';
import { observer, type PbftObserved, SAFETY_PROPERTIES } from './observer.ts';
import { faultsOf, replicaOptions, SAFETY_TICKS, type SimulatedPbft, simulatedCore } from './replicas.ts';

type PbftView = View<SimulatedPbft, PbftObserved>;

/** What some seed must reach, with the observer's name for it. */
const MILESTONES = {
  'a view change completes': 'view-changed',
  'a null request fills a gap': 'null request',
  'a checkpoint becomes stable': 'checkpoint-stable',
  'a replica catches up by state transfer': 'state-transferred',
  'a corrupt chunk is rejected': 'corrupt chunk',
  'an equivocation is proven': 'equivocation-detected',
  'a forged message is rejected': 'unauthenticated message',
  'a false certificate is rejected': 'invalid certificate',
  'a false VIEW-CHANGE is rejected': 'invalid view-change',
  'a false NEW-VIEW is rejected': 'invalid new-view',
  'a batch with a false time is rejected': 'batch with a wrong time',
  'a backup cannot authenticate an ordered request': 'batch with an unauthenticated request',
  'a read uses the read-only path': 'read-only query',
  'a read falls back to ordering': 'ordered query',
  'a session is closed': 'closed',
  'every replica keeps up with continuous writes': 'caught-up',
  'an evicted session is reported': 'session-expired',
};

/** The simulation of PBFT that `troupe sim pbft` runs. */
export default defineSimulation<SimulatedPbft, PbftObserved>({
  name: 'pbft',
  core: simulatedCore(),
  nodes: [4, 7],
  options: replicaOptions,
  variesThresholds: true,
  machine: simulatedMachine,
  // A replica that recovers from its disk is not faulty, so all may be down at once. The `silent` behaviour covers permanent crashes.
  faults: {
    links: { outageMax: 600 as Ticks },
    processes: { crashes: (nodes) => nodes, staysDown: () => 0, crashesInWrites: true },
    disks: { failurePerMille: 50, full: true },
  },
  safetyTicks: SAFETY_TICKS,
  livenessTicks: 12_000,
  clients: (world) => startClients(world),
  observer,
  always: {
    ...properties(SAFETY_PROPERTIES, (name, { observed }) => observed.broken.get(name) ?? true),
    'the log stays between the watermarks': isLogBounded,
    'view changes stop after the faults end': ({ observed: { lateViews, nodes } }) =>
      lateViews.size <= 2 * faultsOf(nodes) + 4 || `${lateViews.size} view changes`,
  },
  sometimes: {
    ...properties(Object.keys(MILESTONES) as (keyof typeof MILESTONES)[], (name, { observed }) =>
      observed.reached.has(MILESTONES[name]),
    ),
    'a checkpoint is skipped': ({ nodes }) => nodes.some(({ state }) => state.interval?.skipped !== undefined),
    'a view changes while the log is longer than logWindow': ({ nodes }) =>
      nodes.some(({ state: { durable, settings } }) => !durable.isActive && durable.log.size > settings.logWindow),
  },
  exploration,
  eventually: {
    'a lagging replica catches up while writes continue': ({ observed: { reached } }) =>
      !reached.has('writing') || reached.has('caught-up'),
    'every call completes, and the correct replicas converge': hasSettled,
  },
});

function properties<Name extends string>(
  names: readonly Name[],
  check: (name: Name, view: PbftView) => boolean | string,
): Properties<SimulatedPbft, PbftObserved> {
  return Object.fromEntries(names.map((name) => [name, (view: PbftView) => check(name, view)]));
}

function isLogBounded({ nodes }: PbftView): boolean | string {
  for (const { id, state } of nodes) {
    const { slots, settings, durable } = state;
    const window = windowStart(state) - durable.stable.sequence + settings.logWindow;
    if (slots.size > Math.min(window + durable.log.size, windowMax(settings))) return `${id} has ${slots.size} slots`;
  }
  return true;
}

function hasSettled({ nodes, observed }: PbftView): boolean | string {
  if (!observed.reached.has('finished')) return 'a client is still waiting';
  const correct = nodes.filter(({ id }) => !observed.byzantine.has(id));
  const latest = Math.max(...correct.map(({ state }) => state.durable.view));
  for (const { id, state } of correct) {
    if (state.durable.view < latest || !state.durable.isActive) return `${id} has not entered view ${latest}`;
    if (state.index < observed.order.size)
      return `${id} has executed ${state.index} of ${observed.order.size} operations`;
  }
  return true;
}
