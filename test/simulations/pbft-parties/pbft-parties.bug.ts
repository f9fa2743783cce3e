/** Shows that the simulation of parties can fail. */
import type simulation from './pbft-parties.ts';
import type { PartiesObserved } from './pbft-parties.ts';

type Parties = typeof simulation;

const withTwoFaulty =
  (behaviour: string) =>
  (parties: Parties): Parties => ({
    ...parties,
    observed: (choose) => ({ ...(parties.observed?.(choose) as PartiesObserved), faulty: 'ab', behaviour }),
  });

export const bugs = [
  { id: 'parties-two-forgers', what: 'f+1 parties send the same wrong results', inject: withTwoFaulty('forge') },
  { id: 'parties-two-silent', what: 'f+1 parties send nothing', inject: withTwoFaulty('silent') },
];
