/** Known mistakes in PBFT implementations, which the simulator must find. Mistakes 8 and 9 have direct tests in `@troupe/pbft`. */

import type { Ticks } from '@troupe/protocol';
import type { InjectedBug } from '@troupe/sim';
import { NULL_DIGEST, RULES, type Rules, verdictOf } from '../core/testing/index.ts';
import { startClients } from './clients.ts';
import type { PbftObserved } from './observer.ts';
import { faultsOf, GROUP, type SimulatedPbft, simulatedCore } from './replicas.ts';

type PbftBug = InjectedBug<SimulatedPbft, PbftObserved>;

export const bugs: readonly PbftBug[] = [
  bug('pbft-1', 'backups accept a NEW-VIEW without recomputing its O set', { acceptsOSet: () => true }),
  bug('pbft-2', 'a VIEW-CHANGE omits the batches that prepared', { reportedPrepared: () => null }),
  bug('pbft-3', 'one invalid VIEW-CHANGE spoils the valid ones in the same NEW-VIEW', {
    collectsViewChange: () => true,
  }),
  bug('pbft-4', 'no null requests fill the gaps after a view change', {
    prePreparesEntry: (digest) => digest !== NULL_DIGEST,
  }),
  bug('pbft-5', 'the watermarks apply to PRE-PREPARE only', {
    isInWindow: (state, sequence, kind) => kind !== 'pre-prepare' || RULES.isInWindow(state, sequence, kind),
  }),
  bug('pbft-6', 'a PREPARE from the primary counts', { countsPrepare: () => true }),
  bug('pbft-7', 'a request that is ordered twice executes twice', {
    executes: (sessions, request) => ['next', 'executed'].includes(verdictOf(sessions, request)),
  }),
  bug('pbft-10', 'the primary keeps ordering requests whose MACs are valid only at the primary', {
    needsEndorsement: () => false,
  }),
  bug('pbft-11', 'a replica that is behind a stable checkpoint never fetches it', { skipsToCheckpoint: () => false }),
  {
    id: 'pbft-12',
    what: 'a read that misses its quorum is never ordered',
    inject: (simulation) => ({ ...simulation, clients: (world) => startClients(world, { readTicks: 1e9 as Ticks }) }),
  },
  bug('pbft-13', 'the quorum is 2f+1 even when n exceeds 3f+1', { quorum: ({ faults }) => 2 * faults + 1 }),
  bug('pbft-14', 'transferred state is not compared with the certificate', { acceptsTransferred: () => true }),
  bug('pbft-15', 'a replica that catches up keeps its old session table', {
    restoredSessions: (_checkpointed, current) => current,
  }),
  bug('pbft-16', 'the primary waits longer for a full batch than the backups wait for the primary', {
    mayPropose: ({ settings }, batch) => batch.length === settings.batchRequestsMax || batch.some(({ age }) => age > 8),
  }),
  bug('pbft-17', 'a replica that missed the NEW-VIEW catches up but stays in the view change', {
    relaysNewView: () => false,
  }),
  bug('pbft-18', 'the answers to ordered queries enter the checkpoint', { checkpointsResult: () => true }),
  bug('pbft-19', 'a new checkpoint discards the snapshot and the log that a lagging replica is fetching', {
    keepsForLaggingPeers: () => false,
  }),
  bug('pbft-20', 'the primary orders a signed request after checking only its MAC', { ordersSigned: () => true }),
  {
    id: 'pbft-too-many-faults',
    what: 'f+1 replicas equivocate, which is more than PBFT tolerates',
    inject: (simulation) => ({
      ...simulation,
      options(self, nodes, draw) {
        const options = simulation.options(self, nodes, draw);
        if (options.group !== GROUP) return options;
        return { ...options, keys: nodes.indexOf(self) <= faultsOf(options.nodes) ? ['equivocate'] : [] };
      },
    }),
  },
];

function bug(id: string, what: string, wrong: Partial<Rules>): PbftBug {
  return { id, what, inject: (simulation) => ({ ...simulation, core: simulatedCore({ ...RULES, ...wrong }) }) };
}
