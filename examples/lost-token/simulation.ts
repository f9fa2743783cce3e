/** Simulates a ring that sometimes loses its token, with a client that replaces it when a snapshot shows the loss. */
import { type NodeId, ticks } from 'troupe/protocol';
import { defineSimulation, type InjectedBug, type Simulation } from 'troupe/sim';
import { type WithSnapshots, withSnapshots } from 'troupe/snapshot';
import { snapshotIn, watch } from '../textbook/snapshots.ts';
import { type Detector, isLost, statesAlone } from './detector.ts';
import { type Ring, type RingState, ring, type Token } from './ring.ts';

type Snapshotted = WithSnapshots<Ring>;

export interface Seen {
  /** Whether a snapshot has shown the token as lost and it has not been replaced yet. */
  isLost: boolean;
  underWay: boolean;
  made: number;
}

const LOSSES = 6;
const LOSS_MAX = 200;

export default defineSimulation(simulationOf(isLost));

export const bugs: readonly InjectedBug<Snapshotted, Seen>[] = [
  {
    id: 'states-alone',
    what: 'the detector ignores a token in flight',
    inject: () => simulationOf(statesAlone),
  },
];

function simulationOf(detect: Detector): Simulation<Snapshotted, Seen> {
  return {
    name: 'lost-token',
    core: withSnapshots(ring),
    nodes: 3,
    options: (self, nodes) => ({ self, nodes, restTicks: ticks(10) }),
    // The snapshot algorithm assumes reliable FIFO channels and no crashes.
    faults: {
      links: { lossPerMille: 0, duplicatePerMille: 0, partitions: false, fifo: true },
      processes: { crashes: () => 0, omission: false },
    },
    safetyTicks: 300,
    clients(world) {
      const anyone = (): NodeId => world.nodes[world.choose('node', world.nodes.length)] as NodeId;
      for (let i = 0; i < LOSSES; i++)
        world.after(1 + world.choose('loss', LOSS_MAX), () => world.request(anyone(), { kind: 'lose' }));
      // Create the replacement before starting the next snapshot.
      const replaceIfLost = (): void =>
        watch<Ring>(world, (snapshot) => {
          if (!detect(snapshot)) return false;
          world.request(anyone(), { kind: 'make' }, replaceIfLost);
          return true;
        });
      replaceIfLost();
    },
    observer: {
      init: () => ({ isLost: false, underWay: false, made: 0 }),
      on(seen, occurrence) {
        if (occurrence.kind === 'request' && occurrence.request.kind === 'make') {
          seen.isLost = false;
          seen.made++;
        }
        if (occurrence.kind !== 'reply') return;
        const snapshot = snapshotIn<RingState, Token>(occurrence.reply);
        if (snapshot === undefined) return;
        seen.isLost ||= detect(snapshot);
        seen.underWay ||= statesAlone(snapshot) && !isLost(snapshot);
      },
    },
    always: {
      'there are never two': ({ nodes }) => {
        const holders = nodes.filter(({ state }) => state.core.hasToken).map(({ id }) => id);
        return holders.length <= 1 || `${holders.join(' and ')} have one`;
      },
      'what was seen to be lost is nowhere': ({ nodes, observed }) => {
        const holder = nodes.find(({ state }) => state.core.hasToken);
        return !observed.isLost || holder === undefined || `${holder.id} has it`;
      },
    },
    eventually: {
      'somebody has one': ({ nodes }) => nodes.some(({ state }) => state.core.hasToken),
    },
    sometimes: {
      'one is made for a lost one': ({ observed }) => observed.made > 0,
      'a snapshot shows it under way': ({ observed }) => observed.underWay,
    },
    // Two nodes that may each lose the token, and one snapshot, in every order, with up to five timeouts.
    exploration: {
      nodes: 2,
      instead: {
        options: (self, nodes) => ({ self, nodes, restTicks: ticks(1) }),
        eventually: {},
        sometimes: {
          'it is seen to be lost': ({ observed }) => observed.isLost,
          'a snapshot shows it under way': ({ observed }) => observed.underWay,
        },
      },
      requests: ([first, second]) => [
        { node: first as NodeId, request: { kind: 'lose' } },
        { node: second as NodeId, request: { kind: 'lose' } },
        { node: first as NodeId, request: { kind: 'take-global-snapshot' } },
      ],
      timeouts: 5,
      fifo: true,
    },
  };
}
