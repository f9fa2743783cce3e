import { type DurableLeadership, durableLeadership } from '@troupe/broadcast';
import { type NodeId, ticks } from '@troupe/protocol';
import { DURABILITY_FAULTS, defineSimulation } from '@troupe/sim';

/** The simulation that `troupe sim durable-leadership` runs. It observes the leader that each node last indicated. */
export default defineSimulation<DurableLeadership, Map<NodeId, NodeId>>({
  name: 'durable-leadership',
  core: durableLeadership(),
  nodes: [2, 5],
  options: (self, nodes) => ({ self, nodes, periodTicks: ticks(25) }),
  faults: DURABILITY_FAULTS,
  observer: {
    init: () => new Map(),
    on(trusted, occurrence) {
      if (occurrence.kind === 'indication') trusted.set(occurrence.node, occurrence.indication.leader);
      else if (occurrence.kind === 'crash') trusted.delete(occurrence.node);
    },
  },
  always: {
    'an epoch that a member has announced is durable': ({ nodes }) =>
      nodes.every(({ id, durable }) =>
        nodes.every(({ state }) => (state.candidates.get(id)?.epoch ?? 0) <= (durable?.epoch ?? 0)),
      ),
  },
  finally: {
    'all trust the running member that has restarted least': ({ nodes, observed }) => {
      const up = nodes.filter(({ isUp }) => isUp).toSorted((a, b) => a.state.epoch - b.state.epoch);
      return up.every(({ id }) => observed.get(id) === up[0]?.id);
    },
  },
  sometimes: {
    'a restarted member is trusted by all': ({ nodes, observed }) =>
      nodes.some(({ id, state }) => state.epoch > 1 && nodes.every((node) => observed.get(node.id) === id)),
  },
});
