/** The same with a single coin, which is passed on: a token, over graphs of every kind and through crashes. */

import { defineSimulation, type Observer } from '@troupe/sim';
import type { PhotographedTransfers, SnapshotObserved } from '../snapshot.ts';
import ordered from '../snapshot.ts';

const observer = ordered.observer as Observer<PhotographedTransfers, SnapshotObserved>;

export default defineSimulation<PhotographedTransfers, SnapshotObserved>({
  ...ordered,
  name: 'snapshot-token',
  options: (self, nodes, draw) => ({
    ...ordered.options(self, nodes, draw),
    balance: self === nodes[0] ? 1 : 0,
    amountMax: 1,
  }),
  observer: { ...observer, init: (nodes) => ({ ...observer.init(nodes), whole: 1 }) },
});
