/** The snapshot simulation with channels that reorder messages (Lai and Yang), and without crashes. */

import { defineSimulation } from '@troupe/sim';
import type { SnapshotObserved, TransfersWithSnapshots } from './snapshot.ts';
import ordered from './snapshot.ts';

export default defineSimulation<TransfersWithSnapshots, SnapshotObserved>({
  ...ordered,
  name: 'snapshot-unordered',
  options: (self, nodes, draw) => ({ ...ordered.options(self, nodes, draw), order: 'any' }),
  faults: {
    ...ordered.faults,
    links: { ...ordered.faults?.links, fifo: false },
    processes: { ...ordered.faults?.processes, crashes: () => 0 },
  },
  sometimes: Object.fromEntries(
    Object.entries(ordered.sometimes ?? {}).filter(([name]) => !name.includes('given up') && !name.includes('crash')),
  ),
});
