/** Single-decree Paxos under loss, partitions, crashes and failing disks. Every node proposes its own name. */

import { type SingleDecreePaxos, singleDecreePaxos } from '@troupe/paxos';
import type { NodeId, Ticks } from '@troupe/protocol';
import { ask } from '@troupe/replication/sim';
import { defineSimulation } from '@troupe/sim';

/** The simulation that `troupe sim paxos-single` runs. It observes every value that was reported as chosen. */
export default defineSimulation<SingleDecreePaxos<NodeId>, Set<NodeId>>({
  name: 'paxos-single',
  core: singleDecreePaxos(),
  nodes: [3, 5],
  options: (self, nodes, draw) => ({ self, nodes, phase2Quorum: 2 + draw('phase 2 quorum', nodes.length - 1) }),
  faults: {
    links: { outageMax: 300 as Ticks },
    processes: { crashes: (nodes) => nodes, staysDown: () => 0, crashesInWrites: true },
    disks: { delayMax: 20 as Ticks, failurePerMille: 50 },
  },
  safetyTicks: 500,
  livenessTicks: 3_000,
  clients(world) {
    for (const node of world.nodes) {
      const propose = (): void =>
        ask(world, node, { kind: 'propose', value: node }, 100, ({ kind }) => {
          if (kind !== 'replied') world.after(10, propose);
        });
      world.after(world.choose('propose after', 200), propose);
    }
  },
  observer: {
    init: () => new Set(),
    on(values, occurrence) {
      if (occurrence.kind === 'indication') values.add(occurrence.indication.value);
    },
  },
  always: { agreement: ({ observed }) => observed.size <= 1 || `${[...observed].join(' and ')} were chosen` },
  sometimes: {
    "a proposer adopts another's value": ({ nodes }) =>
      nodes.some(({ id, state }) => (state.round?.proposal?.value ?? id) !== id),
  },
  eventually: { 'a value is chosen': ({ observed }) => observed.size > 0 },
});
