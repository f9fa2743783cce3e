/** The Raft machines of the transaction services. Stored snapshots name this module, so it must not move. */

import { defineRaft } from '@troupe/raft/service';
import { HOOKS } from '@troupe/state-machine/internal';
import { decisionLog, transactionalStore } from '../index.ts';

export const DecisionLog = defineRaft(
  import.meta,
  'DecisionLog',
  Object.assign({ [HOOKS]: { isBuiltIn: true } }, decisionLog),
);
export const TransactionalGroup = defineRaft(import.meta, 'TransactionalGroup', transactionalStore);
