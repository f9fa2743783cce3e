/** Known ways to break three-phase commit, which the simulator must find. */

import { type ThreePhaseCommit, threePhaseCommit } from '@troupe/commit';
import { mutate } from '@troupe/protocol/testing';
import { asynchronous, type InjectedBug } from '@troupe/sim';
import type { ThreePhaseObserved } from './three-phase-commit.ts';

export const bugs: readonly InjectedBug<ThreePhaseCommit, ThreePhaseObserved>[] = [
  {
    id: 'transaction-11',
    what: 'three-phase commit runs in a network that can partition',
    inject: (simulation) => ({
      ...simulation,
      model: asynchronous,
      faults: {
        links: { lossPerMille: 0, delayMax: 14 as never, partitions: true },
        processes: { crashes: () => 0, pauses: false, slow: false, omission: false },
      },
    }),
  },
  {
    id: 'transaction-11-blocking',
    what: 'participants wait for the coordinator instead of running the termination protocol',
    inject: (simulation) => ({
      ...simulation,
      core: mutate(threePhaseCommit, {
        event: (event, state) =>
          event.kind === 'timeout' && event.timer === 'timeout' && state.termination !== null ? undefined : event,
      }),
    }),
  },
];
