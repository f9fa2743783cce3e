/** The snapshot simulation with a single coin, which acts as a token. */

import { defineSimulation, type Observer } from '@troupe/sim';
import type { SnapshotObserved, TransfersWithSnapshots } from './snapshot.ts';
import ordered from './snapshot.ts';

const observer = ordered.observer as Observer<TransfersWithSnapshots, SnapshotObserved>;

export default defineSimulation<TransfersWithSnapshots, SnapshotObserved>({
  ...ordered,
  name: 'snapshot-token',
  options: (self, nodes, draw) => ({
    ...ordered.options(self, nodes, draw),
    balance: self === nodes[0] ? 1 : 0,
    amountMax: 1,
  }),
  observer: { ...observer, init: (nodes) => ({ ...observer.init(nodes), whole: 1 }) },
});
