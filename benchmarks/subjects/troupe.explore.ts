/** The explorer on two-phase commit: the published specification, and Troupe's own core. */
import twoPhaseCommitSimulation from '@troupe/test/two-phase-commit';
import { type ExplorationReport, explore, exploreModel, twoPhase } from 'troupe/sim';
import { type Bench, timed } from '../harness/outcome.ts';
import { RESOURCE_MANAGERS } from '../workloads/sim.ts';

/** The published state count for this number of resource managers. */
const PUBLISHED_STATES = 296_448;
/** The state count for three nodes, at most one crash and all votes, with symmetry reduction. */
const CORE_STATES = 631_663;

export const explorer = {
  'explore-2pc': () => bench(PUBLISHED_STATES, () => exploreModel(twoPhase(RESOURCE_MANAGERS))),
  'explore-2pc-core': () => bench(CORE_STATES, () => explore(twoPhaseCommitSimulation, { symmetry: true })),
};

/** Repeats the full exploration, and checks the state count each time. */
function bench(states: number, search: () => ExplorationReport): Bench {
  return {
    async run(count) {
      const times = Math.max(1, Math.round(count / states));
      let found = 0;
      return await timed(
        times * states,
        () => {
          for (let i = 0; i < times; i++) found += search().states;
        },
        () => found,
      );
    },
  };
}
