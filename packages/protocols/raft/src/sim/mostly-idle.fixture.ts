/** A world in which clients pause for many election timeouts, so that most faults hit a quiescent group. */
import type { Ticks } from '@troupe/protocol';
import type { Simulation } from '@troupe/sim';
import type { Raft } from '../index.ts';
import { useMembers } from './clients.ts';
import type { RaftObserved } from './observer.ts';

type RaftSimulation = Simulation<Raft, RaftObserved>;

const SAFETY_TICKS = 2_000;
/** Clients finish before the faults do. Their last write would otherwise wake a group that had left a member behind. */
const CLIENTS_END = 900;

export function mostlyIdle(simulation: RaftSimulation): RaftSimulation {
  return {
    ...simulation,
    options: (self, nodes, draw) => ({ ...simulation.options(self, nodes, draw), quiesceTicks: 20 as Ticks }),
    safetyTicks: SAFETY_TICKS,
    clients: (world) =>
      useMembers(world, {
        endsAt: CLIENTS_END,
        // The lease reader never pauses for long.
        hasLeases: false,
        witness: world.choose('witness', 3) === 1 ? world.nodes.at(-1) : undefined,
        pace: { clientPauseMax: 400, operatorPauseMax: 300 },
      }),
    sometimes: {},
  };
}
