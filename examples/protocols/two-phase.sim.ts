import { Refusal } from 'troupe';
import { protocol, replicated } from 'troupe/compose';
import { behavesLike, simulation } from 'troupe/workloads';
import { type Decision, decisions, twoPhase } from './two-phase.ts';

/** Clients must not be able to tell the two accounts from a single object. */
const bank = replicated({
  init: () => ({ east: 100, west: 100 }),
  on: {
    transfer(state, amount: number) {
      if (amount > state.east || -amount > state.west) throw new Refusal('Insufficient funds.');
      return Object.assign(state, { east: state.east - amount, west: state.west + amount });
    },
  },
});
const workload = behavesLike(bank, { transfer: (n) => (n % 2 === 0 ? 40 + n : -40 - n) });

export default simulation(twoPhase, workload);

const forgetful = replicated({ ...decisions.definition, on: { decide: (_, { commits }: Decision) => commits } });
const mistaken = protocol({ ...twoPhase.definition, uses: { ...twoPhase.definition.uses, decisions: forgetful } });

export const bugs = [
  {
    id: 'unlogged-decision',
    what: 'recovery aborts a transaction that has committed',
    inject: () => simulation(mistaken, workload),
  },
];
