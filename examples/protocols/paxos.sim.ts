import { protocol } from 'troupe/compose';
import { CONSENSUS, simulation } from 'troupe/workloads';
import { type Proposal, paxos } from './paxos.ts';

export default simulation(paxos, CONSENSUS);

const mistaken = protocol({
  ...paxos.definition,
  writes: {
    ...paxos.definition.writes,
    accept(state: { accepted: Proposal }, proposal: Proposal): boolean {
      state.accepted = proposal;
      return true;
    },
  },
});

export const bugs = [
  {
    id: 'broken-promise',
    what: 'an acceptor accepts a ballot below its promise',
    inject: () => simulation(mistaken, CONSENSUS),
  },
];
