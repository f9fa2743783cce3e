/**
 * The TCommit specification, in which resource managers decide by reading each other's state. Two-phase commit
 * implements it. TLC reports 34 distinct states for 3 resource managers.
 *
 * @paper Gray, Lamport: Consensus on transaction commit (2006), §2
 */
import { defineModel, type Model } from '../model.ts';

/**
 * The state of the `transactionCommit` model, with one letter per resource manager: `w` (working), `p` (prepared), `c`
 * (committed) or `a` (aborted).
 */
export type TransactionState = string;

/** Returns Gray and Lamport's TCommit model for the given number of resource managers. */
export function transactionCommit(managers: number): Model<TransactionState, string> {
  return defineModel<TransactionState, string>({
    name: 'transaction-commit',
    init: () => ['w'.repeat(managers)],
    steps: (state, step) => {
      const canCommit = /^[pc]*$/.test(state);
      const notCommitted = !state.includes('c');
      for (let r = 0; r < managers; r++) {
        const to = (letter: string): string => state.slice(0, r) + letter + state.slice(r + 1);
        const mine = state[r];
        if (mine === 'w') step(`Prepare(r${r + 1})`, to('p'));
        if (mine === 'p' && canCommit) step(`Decide(r${r + 1})`, to('c'));
        if ((mine === 'w' || mine === 'p') && notCommitted) step(`Decide(r${r + 1})`, to('a'));
      }
    },
    key: (state) => state,
    always: { consistent: (state) => !(state.includes('c') && state.includes('a')) },
    sometimes: { 'all commit': (state) => /^c+$/.test(state), 'all abort': (state) => /^a+$/.test(state) },
    eventually: { 'all decide': (state) => /^[ca]+$/.test(state) },
  });
}
