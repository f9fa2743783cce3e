import { protocol } from 'troupe/compose';
import { CONSENSUS, simulation } from 'troupe/workloads';
import { type Acceptor, type Proposal, paxos } from './paxos.ts';

export default simulation(paxos, CONSENSUS);

const mistaken = protocol({
  ...paxos.definition,
  writes: {
    ...paxos.definition.writes,
    accept(state: Acceptor, proposal: Proposal): Acceptor {
      state.accepted = proposal;
      return { promised: proposal, accepted: proposal };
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
