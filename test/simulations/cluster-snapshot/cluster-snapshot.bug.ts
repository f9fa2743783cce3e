/** Mistakes in the handling of markers. Each changes the snapshot extension of every main node. */
import type { SimulatedProcess } from '@troupe/sim';
import type simulation from './cluster-snapshot.ts';
import type { Observed } from './cluster-snapshot.ts';

interface Extension {
  onMarker(from: number, lane: number, marker: object): void;
  isHeld(channel: number): boolean;
}

export const bugs = [
  bug('marker-ignored', 'a node handles the messages behind a marker before it has recorded its state', (snapshots) => {
    snapshots.isHeld = () => false;
  }),
  bug('channels-unrecorded', 'a node takes its first marker for those of all channels', (snapshots) => {
    const onMarker = snapshots.onMarker.bind(snapshots);
    snapshots.onMarker = (_from, _lane, marker: { nodes: number[] }) => {
      for (const from of marker.nodes) for (const lane of [0, 1]) onMarker(from, lane, marker);
    };
  }),
];

function bug(id: string, what: string, change: (snapshots: Extension) => void) {
  const inject = (correct: typeof simulation): typeof simulation => {
    const processes = Object.entries(correct.processes).map(([name, main]) => [
      name,
      async (process: SimulatedProcess<Observed>) => {
        const branch = await main(process);
        change(branch.system.kernel.ports.snapshots as unknown as Extension);
        return branch;
      },
    ]);
    return { ...correct, processes: Object.fromEntries(processes) };
  };
  return { id, what, inject };
}
