/** The Raft machines of the transaction services. Stored snapshots name this module, so it must not move. */

import { defineRaft } from '@troupe/raft/service';
import { decisionLog, transactionalStore } from '../index.ts';

export const DecisionLog = defineRaft(import.meta, 'DecisionLog', decisionLog);
export const TransactionalGroup = defineRaft(import.meta, 'TransactionalGroup', transactionalStore);
