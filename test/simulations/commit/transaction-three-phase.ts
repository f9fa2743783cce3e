/** The transaction service with three-phase commit and four participants, under crashes in a synchronous network. */
import { synchronous } from '@troupe/sim';
import { PARTS } from './transaction/nodes.ts';
import { type TransactionSimulation, transactionSimulation } from './transaction.ts';

const base = transactionSimulation(PARTS, { protocol: 'three-phase', stores: [] });

/** The simulation that `troupe sim transaction-three-phase` runs. */
export default {
  ...base,
  name: 'transaction-three-phase',
  model: synchronous(20),
  sometimes: {
    ...base.sometimes,
    'a participant acts as the backup coordinator': ({ nodes }) =>
      nodes.some(({ state }) =>
        [...(state.inner.transactions?.values() ?? [])].some((its) => its.termination?.step === 'moving'),
      ),
  },
} satisfies TransactionSimulation;
